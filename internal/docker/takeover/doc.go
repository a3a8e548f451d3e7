// Package takeover moves a running swarm from Docker's managers to Skep's, and back.
//
// [Engine] is the Docker manager on this machine. It is checked and backed up before
// swarmd joins its raft group. The group is then mixed: either kind of manager may lead,
// and the table in internal/access/featuregate refuses what Docker could not handle. [Server]
// finishes or reverts the takeover.
//
// # Invariants
//
//   - A Docker leader never sees a manager's engine with the worker role. It knows nothing
//     of pairs and would evict the tasks that are constrained to managers. So all engines
//     leave raft before any is demoted, and all are promoted before any rejoins.
//   - Pairs are stored only while there is no Docker manager, which could overwrite them.
//   - Each step is derived from replicated state, so any Skep manager can resume or
//     reverse an interrupted command.
package takeover
