// Package loop is the framework for the leader's control loops.
//
// A [Loop] defines which keys exist, which keys a change makes dirty, and what to write for dirty keys.
// A [Runner] runs several loops in order over the store's proposed state:
//
//	orchestrator → allocator → scheduler → reaper
//
// # Guarantees
//
//   - Loops are level-triggered. When leadership starts or proposals are dropped, all views are rebuilt
//     and all keys are dirty. After that, only changed keys are planned. Changes of the audit log are not
//     passed to loops or views.
//   - A step is one transaction under the store lock, so it cannot conflict. Each loop sees the writes of
//     the loops before it, and a task can be created, allocated and scheduled in one log entry.
//   - A step limits each loop's keys, writes and bytes. Remaining keys stay dirty, in FIFO order.
//   - Steps are pipelined up to Config.InFlight. An idle runner plans immediately.
//   - An [Effect] runs outside all locks after its step commits. Effects on one target run serially and
//     are retried with backoff until they succeed.
//
// # Rules for plan functions
//
// A plan function depends only on its arguments and the loop's views, acts only through [Plan], and must
// not retain its arguments. Time, IDs and randomness come from [Env]. Wake-up times must be derived from
// stored state, so that a new leader computes the same ones. Planning a key cancels its wake-up.
//
// # Concurrency
//
// One goroutine steps a Runner. The callbacks and views of a Loop are never called concurrently. They
// run under the store lock, except during the initial build.
package loop
