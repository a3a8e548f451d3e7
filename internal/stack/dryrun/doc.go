// Package dryrun predicts what a leader would do, by running the real control loops on a fork of the store. Stack plans
// and the takeover check use it. Nothing reaches the original store.
//
// A simulation has its own clock, IDs and randomness, so the same input gives the same result. It has no agents: its caller
// reports the statuses of tasks.
//
// A [Run] adds agents on which every task of the followed services starts. It stops at a fixed number of new tasks or steps,
// and is then marked as truncated. It is not safe for concurrent use.
package dryrun
