// Package fencing keeps the container of a task that has ended from running at the same time as its replacement.
//
// An engine forgets about such a container, but keeps it for its logs, and 'docker start' and 'docker restart' still
// work on it. On a paired engine, the leader applies these rules:
//
//   - When a task with data ends, [NoteEnd] makes it block its slot. The replacement starts once swarmd has locked
//     the container, so that it cannot start any more.
//   - If a client has ended it with 'docker stop', the replica stays stopped instead, until it is started or updated, or
//     its engine restarts. See hold.go.
//   - A container that runs again is stopped if its slot has a replacement.
//   - A container that was stopped from outside and started again counts as a restart of its replica. Its task gets a
//     stop reason for which the orchestrator always creates a replacement, and the previous rule then applies.
//   - The container of a job, or of a task that had finished by itself, is never stopped. Health reports it.
//   - If swarmd gives no answer for 15 seconds, only such a hold still blocks its slot.
//
// The same requests carry the orders of package directstop. See direct.go.
//
// orders.go derives the orders for swarmd from the store, and record.go the changes to the store from its reply. The
// [Coordinator] repeats both, so a new leader continues. fencingnode.Guard is the node's side.
package fencing
