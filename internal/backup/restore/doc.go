// Package restore brings volumes and folders back from the backup repository.
//
//	FETCHING → STOPPING → EXCHANGING ─claims move→ PINNING → CONFIRMING → STARTING → ENDED
//
// Package transfer drives the phases. loop.go has one method for each, and phase.go has the transitions.
//
// # Guarantees
//
//   - Only a request starts a restore.
//   - From STOPPING until STARTING, the scheduler starts no task that writes to the data.
//   - Until the claims move, a restore to another node than the one with the data can be given up, and has changed no
//     data in use. The destination takes its exchange back when it can be reached, or the failure says that it has not.
//   - A restore in place waits in EXCHANGING for its node, because only that knows which data is in place. If it is
//     cancelled or the node is removed, its failure says that the data may have been exchanged.
//   - The restores of a stack stop no task until all have fetched their data, and start none until all have exchanged
//     it. If one is given up, so are those that have not begun their exchange.
//   - The data that is replaced stays on the node under another name. An undo is a restore that exchanges the two
//     again, and the record of a restore lasts as long as its copies.
//   - A restore that is part of a rollback waits in FETCHING until package deployserver has stopped the stack and given it the
//     earlier specs. It is planned for those, and loads its dumps with them.
//   - A dump is loaded in FETCHING, by a one-off task on new volumes. An interrupted load starts again from nothing.
//
// The plans are tested here, the phases in internal/testing/sim/datasim, and loads and undos in test/engines.
package restore
