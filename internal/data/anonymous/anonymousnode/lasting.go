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
// to start, where an empty directory would let it begin a new database. The emptied volume is never pruned, because a
// rollback, an earlier Compose file or a restored swarm may mount it at any later time.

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
	if carriedTo := EmptiedInto(from); carriedTo == volume {
		return nil
	} else if carriedTo != "" {
		return fmt.Errorf("an earlier deploy has given them to volume %.200s, so mount that", carriedTo)
	}
	if _, err := os.Lstat(from); err != nil {
		return fmt.Errorf("its swarmd cannot read the engine's volumes: %w", err)
	}
	if err := keepKnown(filepath.Dir(from)); err != nil {
		return err
	}
	if err := writeMark(filepath.Join(filepath.Dir(from), markName), volume); err != nil {
		return err
	}
	return rename(from, to)
}

// keepKnown gives the volume at root a file with no options. At its start, an engine forgets a volume that has neither that
// file nor a directory, and would then create it again, empty.
func keepKnown(root string) error {
	options := filepath.Join(root, "opts.json")
	if _, err := os.Lstat(options); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	draft := filepath.Join(root, "skep-opts") // an engine does not start with a partial file
	if err := writeMark(draft, "{}"); err != nil {
		return err
	}
	return os.Rename(draft, options)
}

// EmptiedInto returns the volume to which a carry has moved dir, the directory of an image volume, or "".
func EmptiedInto(dir string) string {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	volume, _ := os.ReadFile(filepath.Join(filepath.Dir(dir), markName))
	return string(volume)
}
