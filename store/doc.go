// Package store holds the cluster state as immutable snapshots and runs the
// transactions that change it.
//
// # Two heads
//
// The committed head is the state that is durable on a quorum. It is the same on every
// manager at a given index. The leader also has a proposed head: the committed head
// plus all transactions in flight. A transaction runs against the proposed head under a
// short in-memory lock, and versions and unique names are checked only there. The log
// carries unconditional writes.
//
// Each transaction is one log entry. Its version is max(applied index, last version) +
// 1, which never exceeds the entry's index.
//
// # Guarantees
//
//   - Update returns nil only after its writes are committed and applied. A read-only
//     or failed transaction returns once everything it read is committed and leadership
//     is confirmed, so callers never see uncommitted or stale data.
//   - An Unavailable error means that nothing was written. Unknown means that the entry
//     reached the log and may still commit. Conflict means that the object changed
//     after it was read. After losing leadership, Update waits up to 4 seconds for the
//     outcome under the next leader.
//   - Stored objects are shared and immutable. Writing an object passes its ownership
//     to the store. Equal task specs share memory.
//   - A subscription receives every matching commit in order, or a resync signal. Its
//     memory is bounded, and it adds no cost to changes that do not match it.
//   - If Apply fails, the manager must stop, because its state would diverge.
//   - Entries applied together may become visible together. The resulting state and
//     notifications are the same as when they are applied one by one.
//
// # Concurrency
//
// Store and Snapshot are safe for concurrent use, but Apply, Applied and Restore must
// be called from one goroutine. Transaction functions and observers run under the
// store's lock and must not call the store.
package store
