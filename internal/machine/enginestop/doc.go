// Package enginestop stops the containers of a Docker Engine's tasks before the engine itself stops.
//
// An engine applies a task's grace period only when a manager stops the task. When the engine shuts down, it kills
// every task after ten seconds. [Stop] has the leader stop them first. Without a leader it stops them itself, with the
// grace periods in the engine's task database.
package enginestop
