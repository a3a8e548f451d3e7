// Package simulate predicts what a leader would do, by running the real control loops on a fork
// of the store. Stack plans and the takeover check use it.
//
// A simulation has its own clock, IDs and randomness, so the same input gives the same result. It
// never changes the store that it was forked from, and it has no agents: callers report statuses.
package simulate
