// Package taskhistory orders the tasks of a slot and finds the exits that a restart policy counts. The
// orchestrator judges by these exits, and the reaper retains them.
//
// The results hold if the leader's clock is set back, or a manager with a slower clock takes over.
package taskhistory
