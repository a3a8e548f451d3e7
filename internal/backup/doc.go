// Package backup has no code. Its subpackages save and restore the swarm's state and the data of its services.
// Which copy of a volume is current is decided in data/claims. A rollback with data is a deploy, and so is in folder stack.
//
//   - backupserver is the leader's half of data backups, and backupnode the node's half of backups and restores.
//   - coverage decides which data is saved and how, and restic runs that program.
//   - restore is the leader's half of a restore of data.
//   - statebackup writes and reads the backup of a manager, and backupkey parses its keys.
//   - withdrawals keeps a restore from giving back access that was withdrawn.
package backup
