// Package backupserver is the leader's side of data backups: the settings, the schedule and the runs.
//
// A run saves one batch of data after another, then the swarm's state, writes a manifest, reads back what it has added,
// and applies the retention.
// Each result is stored with the number of the run, so a new leader continues with what is left. Only one step uses the repository at
// a time, because committing a snapshot and removing old ones need an exclusive lock.
//
// # Guarantees
//
//   - A run succeeds only if everything in it was saved whole, apart from what a label exempts.
//   - Snapshots are removed only for data that has just had a good backup, or on request, and never during a restore.
//     The retention counts back from the last good backup.
//   - A run for a deploy saves only the data of that stack, and the swarm's state. It counts as that deploy's backup only
//     if the repository has the manifest and all of that data, or all data of the services that are at risk.
//     It saves the volumes of a service that cannot make its dump.
//   - The last pass of an unattended update reads data only between the stop of the writers and the start of the deploy.
//   - A run fails if the read-back finds damage, even after it has ended: no deploy waits for a read-back, so that may come
//     later. Until then, the retention keeps the previous good snapshots. The check that follows repairs the damage first.
//   - Damage stays recorded until all data has been read without an error. Until then no snapshot is removed, and a
//     backup is good only if the leader has read it back.
//   - If the joint pause of a stack fails, the run saves its groups apart. Later runs do so only after two overruns in a row.
//   - A request that fails during a stall is sent again. A scheduled run that fails for a silent node is repeated when
//     the node is back.
//   - A withdrawal of access is noted in the plan, and written to the repository at once, even during a run. It interrupts
//     a check or a prune. Any leader repeats the write until it succeeds.
//   - A swarm that was restored writes nothing to the repository until an operator resumes it, because the
//     original may still be running. Resuming takes the repository over.
//   - A swarm that finds a later manifest of its cluster than its own suspends its backups. It looks before a run, before
//     its manifest and the retention, before a check, and before it writes a withdrawal.
package backupserver
