// Package statebackup writes and reads backups of a manager, and implements skep.v1.Backup.
//
// A backup is an age file (https://age-encryption.org/v1), which is encrypted and authenticated in
// chunks of 64 KiB. Its plaintext has three parts:
//
//	skep-backup 1\n     the format: 1, or the release to which every manager has been upgraded
//	{...}\n             the header, as one line of JSON
//	skepstor...         the state, as written by store.Snapshot.WriteTo
//
// The header holds the manager's certificate and key, because with an external CA the state has no
// key that could sign a new certificate. Header fields may be added within a format. [Read] must
// keep reading every earlier format; testdata has a file of each.
package statebackup
