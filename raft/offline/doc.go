// Package offline inspects the raft log and snapshots of a stopped manager.
//
// It never modifies a file. [Decode] and [Objects] remove secrets (see [Redact]), but
// not labels, commands or arguments. Corruption is reported as a
// [skep/raft/seal.DamageError], along with the log entries that precede it.
//
// The caller must hold the state directory's lock.
package offline
