// Package dryrun runs the control loops on a fork of the store, in simulated time, with agents on which every task
// of the followed services starts.
//
// Nothing reaches the original store. A [Run] stops at a fixed number of new tasks or steps, and is then marked as
// truncated. It is not safe for concurrent use.
package dryrun
