// Package wal implements the raft write-ahead log.
//
// # Format
//
// The log is a sequence of segment files, named by a 16-digit hexadecimal number and
// ".log". A segment is a header and frames from package seal. One [Log.Flush] writes
// one batch with one sync, and batches are numbered across segments. A frame's tag is
// twice its batch number, plus one in the batch's last frame. A frame contains items,
// with integers as uvarints:
//
//	1 origin      segment number; end offset and last batch of the previous
//	              segment; last index and term; hard state; raft ID; node ID
//	2 hard state  term, vote, commit
//	3 entry       index, term, type, length, data
//
// Every segment starts with its only origin. The origin makes the oldest retained
// segment self-contained, and reveals a missing or truncated predecessor.
//
// Segments are preallocated with zeros, 1 MiB at a time. This spares most syncs a
// metadata update and detects a full disk before a frame is written. It also
// distinguishes torn writes from corruption: the missing parts read as zeros.
//
// Batches are written in whole blocks with direct I/O ([vfs.File.Direct]), so the first
// block rewrites the end of the previous batch. That is safe because sector writes are
// atomic and the old bytes are unchanged.
//
// # Guarantees
//
//   - Once Flush returns nil, everything appended before it survives a crash.
//   - Batches are recovered atomically and without gaps.
//   - [Open] truncates a torn final batch. Any other corruption, a missing segment, a
//     wrong key, a foreign file or a newer format is a [seal.DamageError].
//   - A failed write or sync is permanent until the next Open. [ErrFull] is the
//     exception: the log is unchanged and Flush may be retried.
//   - After [Log.Rekey], all writes use the current key of Config.Keys. Any key in the
//     ring can be used for reading.
//   - Open always starts a new segment with a new derived key, so two copies of one
//     backup never reuse a nonce.
//   - On a full disk that segment is small, and may take a file from [Config.ReserveDir].
//     It is as durable as any other.
package wal
