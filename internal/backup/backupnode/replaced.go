package backupnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/state"
)

// reuse makes the replaced copy of a stage its verified data.
func (rn *Runner) reuse(ctx context.Context, s stage) error {
	if err := rn.copies.Acquire(ctx, 1); err != nil {
		return err
	}
	defer rn.copies.Release(1)
	if !hasData(s.keepAt) {
		return fmt.Errorf("its replaced copy %s was deleted", s.keptName)
	}
	if err := checkUnmounted(s.keptName); err != nil {
		return err
	}
	return s.markVerified()
}

// discard deletes replaced copies. One that is gone already is no error.
func (rn *Runner) discard(ctx context.Context, r *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	reply := &skep.NodeBackupReply{}
	for _, d := range r.Data {
		switch err := rn.deleteCopy(ctx, d.Name); {
		case err == nil:
			reply.Replaced = append(reply.Replaced, d.Name)
		case !errdefs.IsNotFound(err) && !errors.Is(err, os.ErrNotExist):
			return nil, lasting(ctx, d, err)
		}
	}
	return reply, nil
}

func (rn *Runner) deleteCopy(ctx context.Context, name string) error {
	if !state.IsReplacedCopy(name) {
		return errors.New("it is not a replaced copy")
	}
	if err := rn.copies.Acquire(ctx, 1); err != nil {
		return err
	}
	defer rn.copies.Release(1)
	if err := checkUnmounted(name); err != nil {
		return err
	}
	if !filepath.IsAbs(name) {
		_, err := rn.Engine.Docker(ctx).VolumeRemove(ctx, name, client.VolumeRemoveOptions{})
		return err
	}
	// Without its disk, the copy would seem to be gone already.
	original := strings.TrimSuffix(name, filepath.Ext(name))
	if err := rn.RequireMounted(ctx, original); err != nil {
		return err
	}
	// No undo may find a half-deleted copy.
	doomed := name + ".deleting"
	if err := os.RemoveAll(doomed); err != nil {
		return err
	}
	if err := os.Rename(name, doomed); err != nil {
		return err
	}
	return os.RemoveAll(doomed)
}

// checkUnmounted returns an error if any process has a mount of, or inside, a replaced copy. The engine cannot tell:
// a container that started before the exchange, or through a link, has the copy under another path.
func checkUnmounted(name string) error {
	base := "/" + strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(filepath.Base(name))
	tables, err := filepath.Glob("/proc/[0-9]*/mountinfo")
	for _, table := range tables {
		mounts, _ := os.ReadFile(table) // the process may have exited
		if strings.Contains(string(mounts), base) {
			process := filepath.Dir(table)
			program, _ := os.ReadFile(filepath.Join(process, "comm"))
			return fmt.Errorf("the replaced copy is in use, because process %s (%s) has it mounted: stop that container, or unmount it",
				filepath.Base(process), strings.TrimSpace(string(program)))
		}
	}
	return err
}
