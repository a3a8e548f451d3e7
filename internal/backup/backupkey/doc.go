// Package backupkey parses the keys of backups, which are age X25519 keys. It is separate from
// package statebackup because swarmctl needs only the keys. Errors never include the input.
package backupkey
