// Package netfault interprets the results of the network checks: which links are broken, which networks
// they affect, and how to say so. The health report, stack plans, swarmctl and the dashboard share it.
//
// All functions are pure. Package netcheck produces the results.
package netfault
