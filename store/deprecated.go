package store

import "io"

// RestoreAtEase calls Restore.
//
// Deprecated: Use [Store.Restore].
func (s *Store) RestoreAtEase(r io.Reader, _ func()) error { return s.Restore(r) }

// NextAtEase is like Next, but calls rest after each changed object and stops at
// the first error that rest returns.
//
// Deprecated: Use [Digest.Next].
func (d Digest) NextAtEase(s *Snapshot, rest func() error) (Digest, error) { return d.next(s, rest) }
