package anonymousnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
)

// This file carries the files of an image volume with data. The service's spec mounts that volume until the deploy has
// written the next one, which may never happen. So the volume stays without a directory: a task of that spec then fails
// to start, where an empty directory would let it begin a new database.

// carryLasting moves the directory from to the named volume, which has its directory at to.
func (c *Carrier) carryLasting(ctx context.Context, from, to, volume string) error {
	running, err := c.Engine.Docker(ctx).ContainerList(ctx, client.ContainerListOptions{Filters: client.Filters{}.Add("volume", volume)})
	if err != nil {
		return err
	}
	for _, user := range running.Items {
		if !localengine.IsTask(user.Labels, user.Names...) { // it would be left with a deleted directory
			return fmt.Errorf("container %s runs with that volume, so stop it first", localengine.NameOf(user))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return moveLasting(from, to, volume)
}

// moveLasting is like moveDirectory, but leaves from missing. The mark counts only while that is so.
func moveLasting(from, to, volume string) error {
	mark := filepath.Join(filepath.Dir(from), markName)
	if isEmptied(from) {
		carriedTo, err := os.ReadFile(mark)
		if err == nil && string(carriedTo) != volume {
			return fmt.Errorf("an earlier deploy has given them to volume %.200s, so mount that", carriedTo)
		}
		return err
	}
	if _, err := os.Lstat(from); err != nil {
		return fmt.Errorf("its swarmd cannot read the engine's volumes: %w", err)
	}
	if err := writeMark(mark, volume); err != nil {
		return err
	}
	return rename(from, to)
}

// isEmptied reports whether a carry has taken away dir, the directory of a volume.
func isEmptied(dir string) bool {
	_, errDir := os.Lstat(dir)
	_, errMark := os.Lstat(filepath.Join(filepath.Dir(dir), markName))
	return errors.Is(errDir, fs.ErrNotExist) && errMark == nil
}

// Reopen creates dir, the directory of a volume, if a carry has taken it away.
func Reopen(dir string) error {
	if !isEmptied(dir) {
		return nil
	}
	return os.Mkdir(dir, 0o755)
}
