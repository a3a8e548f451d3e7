//go:build !linux

package vfs

import "os"

// datasync falls back to fsync.
func datasync(f *os.File) error { return f.Sync() }
