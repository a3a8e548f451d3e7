package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
)

const (
	// maxDepth bounds the open directories.
	maxDepth = 500
	// namesAtOnce is how many names are read from a directory at a time.
	namesAtOnce = 256
)

// Usage describes a directory tree.
type Usage struct {
	// Bytes is the space on disk, and Files the number of names of any type.
	Bytes, Files uint64
	// digest changes with any file's ctime.
	digest uint64
}

// add counts a file, and returns its bytes. Hard links share them.
func (u *Usage) add(n *inode) uint64 {
	size := uint64(n.stat.Blocks) * 512
	if !n.is(unix.S_IFDIR) {
		size /= max(uint64(n.stat.Nlink), 1) //nolint:unconvert // it has 32 bits on some platforms
	}
	var facts [24]byte
	for i, fact := range []uint64{n.stat.Ino, uint64(n.stat.Size), uint64(n.stat.Ctim.Nano())} {
		binary.LittleEndian.PutUint64(facts[8*i:], fact)
	}
	u.Bytes, u.Files, u.digest = u.Bytes+size, u.Files+1, u.digest+xxhash.Sum64(facts[:])
	return size
}

// Measure returns the usage of a directory or a regular file.
func Measure(ctx context.Context, dir string) (Usage, error) {
	var u Usage
	err := walk(ctx, dir, visitor{
		enter: func(_ string, n *inode) error { u.add(n); n.close(); return nil },
		leave: func() error { return nil },
	})
	return u, err
}

// Empty reports whether dir has no entries.
func Empty(dir string) (bool, error) {
	root, err := openRoot(dir)
	if err != nil {
		return false, err
	}
	defer root.close()
	f, err := root.open(unix.O_RDONLY)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if _, err = f.Readdirnames(1); errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}

// visitor receives the files of a tree. enter takes ownership of the inode. leave follows the contents of a directory.
type visitor struct {
	enter func(path string, n *inode) error
	leave func() error
}

// walk visits dir, whose path is ".", and all that is below it. It skips the files that disappear meanwhile.
func walk(ctx context.Context, dir string, v visitor) error {
	root, err := openTree(dir)
	if err != nil {
		return err
	}
	return walker{v, root.stat}.visit(ctx, ".", root, 0)
}

// openTree opens what can be copied: a directory or a regular file.
func openTree(name string) (*inode, error) {
	root, err := openInode(unix.AT_FDCWD, name)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	if !root.is(unix.S_IFDIR) && !root.is(unix.S_IFREG) {
		root.close()
		return nil, fmt.Errorf("%s is a link or a special file: only a plain directory or file can be copied", name)
	}
	return root, nil
}

func openRoot(dir string) (*inode, error) {
	root, err := openInode(unix.AT_FDCWD, dir)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	if !root.is(unix.S_IFDIR) {
		root.close()
		return nil, fmt.Errorf("%s is a link or a file, and not a plain directory", dir)
	}
	return root, nil
}

type walker struct {
	visitor
	root unix.Stat_t
}

func (w walker) visit(ctx context.Context, at string, n *inode, depth int) error {
	if !n.is(unix.S_IFDIR) {
		return w.enter(at, n)
	}
	dir, err := n.open(unix.O_RDONLY)
	if err != nil {
		n.close()
		return pathError(at, err)
	}
	defer dir.Close()
	mounted := n.stat.Dev != w.root.Dev
	switch err := w.enter(at, n); {
	case err != nil:
		return err
	case mounted:
		return pathError(at, errors.New("another file system is mounted there: unmount it"))
	case depth > maxDepth:
		return pathError(at, fmt.Errorf("directories are nested more than %d deep", maxDepth))
	}
	for ctx.Err() == nil {
		names, err := dir.Readdirnames(namesAtOnce)
		if errors.Is(err, io.EOF) || errors.Is(err, unix.ENOENT) {
			return w.leave()
		} else if err != nil {
			return pathError(at, err)
		}
		for _, name := range names {
			child, err := openInode(int(dir.Fd()), name)
			if errors.Is(err, unix.ENOENT) {
				continue
			} else if err != nil {
				return pathError(path.Join(at, name), err)
			}
			if err := w.visit(ctx, path.Join(at, name), child, depth+1); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// pathError names the file of an error. A container chooses the name, so it is quoted and cut.
func pathError(at string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%.200q: %w", at, err)
}
