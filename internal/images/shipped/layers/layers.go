package layers

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/internal/images/shipped"
	"skep/internal/sys/vfs"
	"skep/model"
)

const (
	// DirName is the directory of the layers within a state directory.
	DirName = "layers"
	// Reserve is the free space that layers never take.
	Reserve = 1 << 30
	// Grace is how long a layer is kept without an image.
	Grace = 2 * time.Hour
	// ChunkBytes is the size of one write, and of one message of a stream.
	ChunkBytes = 256 << 10

	algorithm, partialPrefix = "sha256:", "partial-"
)

// Dir is the directory of a manager's layers.
type Dir struct {
	// Free returns the free bytes of the disk. If it is nil, the disk has no limit.
	Free func() uint64

	fs   vfs.FS
	path string

	mu sync.Mutex
	// wanted holds when each file was last asked for. Sweep adds the files that it sees for the first time.
	wanted map[string]time.Time
}

// Open returns the layers of a state directory, and deletes the files of interrupted writes.
func Open(fsys vfs.FS, stateDir string) *Dir {
	d := &Dir{fs: fsys, path: path.Join(stateDir, DirName), wanted: map[string]time.Time{}}
	if fsys == vfs.OS() {
		d.Free = func() uint64 {
			var stat unix.Statfs_t
			if unix.Statfs(stateDir, &stat) != nil || stat.Blocks == 0 {
				return 2 * Reserve // the file system does not say
			}
			return stat.Bavail * uint64(stat.Bsize)
		}
	}
	names, _ := fsys.List(d.path) // it is created with the first layer
	for _, name := range names {
		if strings.HasPrefix(name, partialPrefix) {
			_ = fsys.Remove(path.Join(d.path, name)) // the next start tries again
		}
	}
	return d
}

func (d *Dir) file(digest string) string {
	return path.Join(d.path, strings.TrimPrefix(digest, algorithm))
}

// List returns the sorted digests of the layers.
func (d *Dir) List() ([]string, error) {
	names, err := d.fs.List(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var digests []string
	for _, name := range names {
		if shipped.CheckDigest(algorithm+name) == nil {
			digests = append(digests, algorithm+name)
		}
	}
	return digests, err
}

func (d *Dir) want(digest string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wanted[digest] = time.Now()
}

// Keep returns the size of a layer, if there is one, and protects it from Sweep for [Grace].
func (d *Dir) Keep(digest string) (size uint64, held bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	info, err := d.fs.Stat(d.file(digest))
	if err != nil {
		return 0, false
	}
	d.wanted[digest] = time.Now()
	return uint64(info.Size()), true
}

// Put stores a layer. It calls admit with the size of each piece before it writes that.
func (d *Dir) Put(digest string, r io.Reader, admit func(bytes uint64) error) (size uint64, err error) {
	if err := shipped.CheckDigest(digest); err != nil {
		return 0, err
	}
	if err := vfs.MakeDir(d.fs, d.path); err != nil {
		return 0, err
	}
	partial := path.Join(d.path, partialPrefix+rand.Text())
	f, err := d.fs.Create(partial)
	if err != nil {
		return 0, err
	}
	defer func() { _, _ = f.Close(), d.fs.Remove(partial) }()
	sum := sha256.New()
	n, err := io.CopyBuffer(writerFunc(func(p []byte) (int, error) {
		if d.Free != nil && d.Free() < Reserve+uint64(len(p)) {
			return 0, model.Errorf(model.Exhausted, "the image store is full: a manager keeps %d GiB free for its raft log "+
				"on the disk of %s; free some space there", Reserve>>30, d.path)
		}
		if err := admit(uint64(len(p))); err != nil {
			return 0, err
		}
		sum.Write(p)
		return f.Write(p)
	}), r, make([]byte, ChunkBytes))
	switch {
	case err != nil:
		return 0, err
	case fmt.Sprintf("%s%x", algorithm, sum.Sum(nil)) != digest:
		return 0, model.Errorf(model.Invalid, "layer %.19s is corrupt or truncated: its %d bytes have another digest; send it again", digest, n)
	}
	if err := f.Sync(); err != nil {
		return 0, err
	}
	d.want(digest)
	if err := d.fs.Rename(partial, d.file(digest)); err != nil {
		return 0, err
	}
	return uint64(n), d.fs.SyncDir(d.path)
}

// AtMost returns an admit function for Put that allows size bytes.
func AtMost(size uint64) func(uint64) error {
	var seen uint64
	return func(n uint64) error {
		if seen += n; seen > size {
			return model.Errorf(model.Invalid, "the layer is larger than its %d bytes", size)
		}
		return nil
	}
}

// Copy writes a layer to w, without its first offset bytes. It deletes a damaged file, so that a good copy can
// replace it.
func (d *Dir) Copy(w io.Writer, digest string, offset uint64) error {
	if err := shipped.CheckDigest(digest); err != nil {
		return err
	}
	f, err := d.fs.Open(d.file(digest))
	if err != nil {
		return model.Errorf(model.NotFound, "this manager cannot read layer %.19s: %w", digest, err)
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.CopyN(sum, f, int64(offset)); err != nil {
		return fmt.Errorf("skip %d bytes of layer %.19s: %w", offset, digest, err)
	}
	if _, err := io.CopyBuffer(w, io.TeeReader(f, sum), make([]byte, ChunkBytes)); err != nil {
		return err
	}
	if fmt.Sprintf("%s%x", algorithm, sum.Sum(nil)) != digest {
		return errors.Join(fmt.Errorf("this manager's copy of layer %.19s was damaged", digest), d.fs.Remove(d.file(digest)))
	}
	return nil
}

// Sweep deletes the layers that are not needed and were last asked for more than [Grace] before a time. needed
// must include every image that was recorded before that time.
func (d *Dir) Sweep(needed map[string]uint64, at time.Time) error {
	digests, err := d.List()
	for _, digest := range digests {
		if _, keep := needed[digest]; !keep {
			err = errors.Join(err, d.expire(digest, at))
		}
	}
	return err
}

// expire holds the lock while it deletes, so that Keep never reports a file that is about to go.
func (d *Dir) expire(digest string, at time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch last, known := d.wanted[digest]; {
	case !known: // a commit may have counted on it just before this process started
		d.wanted[digest] = time.Now()
	case at.Sub(last) > Grace:
		delete(d.wanted, digest)
		return d.fs.Remove(d.file(digest))
	}
	return nil
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
