package mirror

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ErrNoExchange means that a file system cannot exchange two directories in one step, as NFS and ZFS before 2.2 cannot.
var ErrNoExchange = errors.New("its file system cannot exchange folders")

// Exchange swaps two files or directories in one step.
func Exchange(a, b string) error {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
}

// TryExchange exchanges two empty directories in stage, so that a move or a restore fails before it stops any task.
func TryExchange(stage string) error { return tryExchange(stage, Exchange) }

func tryExchange(stage string, exchange func(a, b string) error) error {
	trial := filepath.Join(stage, "trial")
	defer func() { _ = os.RemoveAll(trial) }() // it also goes with its stage
	a, b := filepath.Join(trial, "a"), filepath.Join(trial, "b")
	for _, dir := range []string{a, b} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	err := exchange(a, b)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("%w (%w)", ErrNoExchange, err)
	}
	return err
}
