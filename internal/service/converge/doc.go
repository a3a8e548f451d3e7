// Package converge decides when the wait for a service is over, and explains a failure. Commands that
// wait for one service and the deploy of a stack share it.
package converge
