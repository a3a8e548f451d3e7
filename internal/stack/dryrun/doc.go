// Package dryrun runs the control loops on a fork of the store, in simulated time, with agents on which every task
// of the followed services starts.
//
// Nothing reaches the original store. A [Run] stops at a fixed number of new tasks or steps, and is then marked as
// truncated. It is not safe for concurrent use.
//
// It also predicts what a leader would do, by running the real control loops on a fork
// of the store. Stack plans and the takeover check use it.
//
// A simulation has its own clock, IDs and randomness, so the same input gives the same result. It
// never changes the store that it was forked from, and it has no agents: callers report statuses.
package dryrun
