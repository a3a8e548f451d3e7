package keptfilesnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// markName is in the namespace that a container cannot read without CAP_SYS_ADMIN.
const markName = "trusted.skep.kept-files"

// layer is the path of an upper directory.
type layer string

// unsupportedError means that no repeat would succeed.
type unsupportedError struct{ error }

func isUnsupported(err error) bool {
	_, unsupported := errors.AsType[unsupportedError](err)
	return unsupported
}

// isMarked reports whether l has been the source of a hand-over or has got the files of a move, and so has files.
func (l layer) isMarked() (bool, error) {
	_, err := unix.Lgetxattr(string(l), markName, nil)
	if errors.Is(err, unix.ENODATA) {
		return false, nil
	}
	return err == nil, l.explain("read the attributes of", err)
}

func (l layer) mark() error {
	return l.explain("set an attribute of", unix.Lsetxattr(string(l), markName, []byte("true"), 0))
}

// handOver exchanges l with the empty layer of a new container, unless ctx is done. The leader may then have let that
// container start.
func (l layer) handOver(ctx context.Context, empty layer) error {
	if err := l.mark(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, string(l), unix.AT_FDCWD, string(empty), unix.RENAME_EXCHANGE); err != nil {
		return l.explain("exchange", err)
	}
	return empty.sync()
}

// sync makes an exchange outlast a power cut, before the leader lets the engine delete the other container.
func (l layer) sync() error { return syncParent(string(l)) }

// flush makes the files in l outlast a power cut.
func (l layer) flush() error {
	dir, err := os.Open(string(l))
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Syncfs(int(dir.Fd()))
}

func syncParent(name string) error {
	parent, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer parent.Close()
	return parent.Sync()
}

// explain describes the failure of a system call on l. It returns nil if err is nil.
func (l layer) explain(action string, err error) error {
	if err == nil {
		return nil
	}
	described := fmt.Errorf("swarmd cannot %s %s: %w", action, l, err)
	for _, lasting := range []error{errors.ErrUnsupported, fs.ErrPermission, fs.ErrNotExist, unix.EXDEV, unix.EINVAL, unix.EROFS} {
		if errors.Is(err, lasting) {
			return unsupportedError{described}
		}
	}
	return described
}
