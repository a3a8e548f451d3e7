package vfs

import (
	"io"
	"io/fs"
)

// FS is a file system. Errors are *fs.PathError or *os.LinkError and wrap an errno.
type FS interface {
	// Create opens a file for reading and writing, truncating it or creating it with mode
	// 0600. The directory must exist.
	Create(name string) (File, error)
	// Open opens the named file for reading.
	Open(name string) (File, error)
	// OpenReadWrite opens the named file, which must exist, for reading and writing.
	OpenReadWrite(name string) (File, error)
	// Remove removes the named file or empty directory.
	Remove(name string) error
	// RemoveAll removes name and its contents. A missing name is not an error.
	RemoveAll(name string) error
	// Rename renames a file, atomically replacing any existing newname.
	Rename(oldname, newname string) error
	// MkdirAll creates the directory and any missing parents.
	MkdirAll(dir string, perm fs.FileMode) error
	// SyncDir makes the entries of dir durable.
	SyncDir(dir string) error
	// List returns the names in dir, sorted.
	List(dir string) ([]string, error)
	// Stat describes the named file or directory.
	Stat(name string) (fs.FileInfo, error)
}

// File is an open file. It stays usable after it is removed or replaced.
type File interface {
	io.Reader
	io.ReaderAt
	io.Writer
	io.WriterAt
	io.Seeker
	io.Closer
	// Sync makes the file's content and size durable, but not its directory entry.
	Sync() error
	// Truncate sets the file's size, extending it with zeros if needed.
	Truncate(size int64) error
	// Direct makes WriteAt bypass the page cache where supported. Afterwards, offsets and
	// lengths must be multiples of BlockBytes, buffers must come from Blocks, and the file
	// must not be read. Sync is still required.
	Direct()
	// Stat describes the file.
	Stat() (fs.FileInfo, error)
}
