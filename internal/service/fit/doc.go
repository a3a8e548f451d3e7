// Package fit decides whether a task fits a node, given the tasks that are already there: CPU, memory,
// generic resources, host ports and the per-node replica limit. The scheduler asks in order to place a
// task, and the orchestrator to find out whether a replacement can start beside its predecessor.
//
// The two halves of a pair are one machine, so they share CPU, memory and host ports. Whether a node
// suits a task regardless of load is decided by [model.Suits].
package fit
