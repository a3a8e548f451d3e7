package anonymousnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/imagevolume"
	"skep/internal/engine/localengine"
)

const (
	markName = "skep-carried"
	// obsoleteSearchTimeout limits the search of one obsolete volume, for which a deploy waits.
	obsoleteSearchTimeout = 3 * time.Second
)

// Carrier prepares the volumes of an engine for deploys. Engine is required.
type Carrier struct {
	Engine *localengine.Engine

	mu sync.Mutex // held while a directory changes its volume
}

// PrepareVolumes makes the carries, and then deletes the obsolete volumes that no container has, and that have no data.
func (c *Carrier) PrepareVolumes(ctx context.Context, request *skep.NodePrepareVolumes) error {
	for _, carry := range request.GetCarries() {
		if err := c.carry(ctx, carry); err != nil {
			return err
		}
	}
	for _, name := range request.GetObsolete() {
		found, err := c.Engine.Docker(ctx).VolumeInspect(ctx, name, client.VolumeInspectOptions{})
		if err != nil {
			continue // the next change of its files tries again
		}
		if mayBePruned(name, found.Volume.Mountpoint, found.Volume.Labels) {
			c.removeUnused(ctx, name)
		}
	}
	return nil
}

// mayBePruned spares a volume in which the service has added to the files of the build, because that may be its only data.
func mayBePruned(name, dir string, labels map[string]string) bool {
	if imagevolume.IsBuilt(name) {
		return labels[imagevolume.CodeLabel] != "" || !MayBeWritten(dir, time.Now().Add(obsoleteSearchTimeout))
	}
	return imagevolume.IsTemporary(name)
}

// removeUnused relies on the engine, which refuses to remove the volume of any container.
func (c *Carrier) removeUnused(ctx context.Context, name string) {
	_, _ = c.Engine.Docker(ctx).VolumeRemove(ctx, name, client.VolumeRemoveOptions{})
}

func (c *Carrier) carry(ctx context.Context, carry *skep.VolumeCarry) error {
	isLasting := imagevolume.IsOfReplica(carry.From)
	if !isLasting && !anonymous.IsVolumeName(carry.From) && !imagevolume.IsProvisional(carry.From) {
		return fmt.Errorf("volume %.200s is neither anonymous nor an image volume", carry.From)
	}
	engine := c.Engine.Docker(ctx)
	from, err := engine.VolumeInspect(ctx, carry.From, client.VolumeInspectOptions{})
	if err != nil {
		return err
	}
	users, err := engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("volume", carry.From)})
	if err != nil {
		return err
	}
	for _, user := range users.Items {
		if !localengine.IsTask(user.Labels, user.Names...) { // its next start would find the volume empty
			return fmt.Errorf("container %s still has it, so remove that first, as 'docker compose down' does", localengine.NameOf(user))
		}
	}
	to, err := engine.VolumeCreate(ctx, client.VolumeCreateOptions{Name: carry.To, Labels: carry.Labels})
	if err != nil {
		return err
	}
	if to.Volume.Driver != "local" || len(to.Volume.Options) > 0 {
		return errors.New("that volume exists already, with a driver or driver options")
	}
	if isLasting {
		return c.carryLasting(ctx, from.Volume.Mountpoint, to.Volume.Mountpoint, carry.To)
	}
	c.mu.Lock()
	err = moveDirectory(from.Volume.Mountpoint, to.Volume.Mountpoint, carry.To)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	c.removeUnused(ctx, carry.From)
	return nil
}

// moveDirectory puts the directory from in the place of the empty directory to, which belongs to the named volume. It can
// be interrupted at any step: from is missing only between the rename and the mark.
func moveDirectory(from, to, volume string) error {
	mark := filepath.Join(filepath.Dir(from), markName)
	carriedTo, err := os.ReadFile(mark)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(carriedTo) > 0 && string(carriedTo) != volume {
		return fmt.Errorf("an earlier deploy has given them to volume %.200s, so mount that", carriedTo)
	}
	if len(carriedTo) == 0 {
		if err := rename(from, to); err != nil {
			return err
		}
		if err := writeMark(mark, volume); err != nil {
			return err
		}
	}
	return os.MkdirAll(from, 0o755)
}

// rename does nothing if from has been renamed already.
func rename(from, to string) error {
	volume, err := os.Stat(filepath.Dir(from))
	if err != nil {
		return fmt.Errorf("its swarmd cannot read the engine's volumes: %w", err)
	}
	err = syscall.Rename(from, to) // os.Rename replaces no directory
	if errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.EEXIST) {
		return errors.New("that volume has other files already, so mount a volume with a new name there")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rename %s: %w", from, err)
	}
	// The search for data takes the files that are older than their volume for those of the image.
	if err := os.Chtimes(filepath.Dir(to), volume.ModTime(), volume.ModTime()); err != nil {
		return err
	}
	return errors.Join(syncFile(filepath.Dir(to)), syncFile(filepath.Dir(from)))
}

func writeMark(file, volume string) error {
	if err := os.WriteFile(file, []byte(volume), 0o600); err != nil {
		return err
	}
	return errors.Join(syncFile(file), syncFile(filepath.Dir(file)))
}

func syncFile(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}
