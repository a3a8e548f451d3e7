package localengine

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"skep/api/skep"
)

// A disk is low from lowPercent until it is below recoveredPercent. The node keeps that state, so
// that all managers agree on it.
const lowPercent, recoveredPercent = 90, 85

// TaskImages maps the ID of an image to the time at which a task first used it on this node.
type TaskImages map[string]time.Time

// Disk measures an engine's disk and prunes its images. All exported fields are required.
type Disk struct {
	Engine *Engine
	// EditImages calls edit with the stored record, which is not nil, and saves it if edit returns true.
	EditImages func(edit func(TaskImages) bool) error
	// EditFolders does the same for the folders of Compose projects.
	EditFolders func(edit func(*[]ComposeFolder) bool) error
	// EditLoopbackImages does the same for the IDs of the images of tasks with loopback ports.
	EditLoopbackImages func(edit func(*[]string) bool) error
	Log                *slog.Logger

	loadChecked sync.Once
	checked     []string // see checkedImages

	oomKilled sync.Map // the IDs of the task containers in which the kernel has killed a process for memory

	anonymous  anonymousVolumes // of tasks
	ofCompose  anonymousVolumes
	imageFiles sync.Map // whether an imagePath has files

	pruning atomic.Bool
	low     sync.Map // the paths whose disk is low
	// imageDirs is containerd's last answer. A low disk must not seem to recover while containerd is slow.
	imageDirs atomic.Pointer[[]string]
}

// Measure describes the file systems of the engine's data directory and of its images.
func (d *Disk) Measure(ctx context.Context) (*skep.EngineDisk, error) {
	info, err := d.Engine.Info(ctx)
	if err != nil {
		return nil, err
	}
	disk, device, err := d.measureDir(info.DockerRootDir)
	if err != nil {
		return nil, err
	}
	if usesContainerdStore(info) {
		disk.ImageDisks = d.measureImageDisks(ctx, info, device)
	}
	disk.UnrotatedLogs = d.hasUnrotatedLogs(ctx)
	return disk, nil
}

// measureImageDisks describes each file system of the containerd image store other than dataDevice.
func (d *Disk) measureImageDisks(ctx context.Context, info system.Info, dataDevice uint64) []*skep.EngineDisk {
	if dirs, err := imageDirs(ctx, info); err == nil {
		d.imageDirs.Store(&dirs)
	} else if d.imageDirs.Load() == nil {
		return []*skep.EngineDisk{{Error: describe(fmt.Errorf("swarmd cannot find the engine's images: %w", err))}}
	}
	var disks []*skep.EngineDisk
	measured := map[uint64]bool{dataDevice: true}
	for _, dir := range *d.imageDirs.Load() {
		switch disk, device, err := d.measureDir(dir); {
		case err != nil:
			disks = append(disks, &skep.EngineDisk{Error: describe(err)})
		case !measured[device]:
			disks, measured[device] = append(disks, disk), true
		}
	}
	return disks
}

func (d *Disk) measureDir(dir string) (_ *skep.EngineDisk, device uint64, _ error) {
	var file unix.Stat_t
	var stat unix.Statfs_t
	if err := cmp.Or(unix.Stat(dir, &file), unix.Statfs(dir, &stat)); err != nil {
		return nil, 0, fmt.Errorf("swarmd cannot measure the engine's directory %s: %w", dir, err)
	}
	disk := d.assess(dir, (stat.Blocks-stat.Bfree)*uint64(stat.Bsize), stat.Bavail*uint64(stat.Bsize))
	return disk, uint64(file.Dev), nil //nolint:unconvert // it has 32 bits on some platforms
}

func (d *Disk) assess(dir string, used, available uint64) *skep.EngineDisk {
	total := max(used+available, 1)
	percent := uint32((100*used + total - 1) / total)
	_, wasLow := d.low.Load(dir)
	low := percent >= lowPercent || (wasLow && percent >= recoveredPercent)
	if low {
		d.low.Store(dir, struct{}{})
	} else {
		d.low.Delete(dir)
	}
	return &skep.EngineDisk{Path: dir, UsedBytes: used, AvailableBytes: available, UsedPercent: percent, Low: low}
}

// hasUnrotatedLogs looks at the running tasks, because an engine does not report its default log
// options. It takes at most a second, so that a busy engine does not hold up the measurement.
func (d *Disk) hasUnrotatedLogs(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	running, _ := d.Engine.Containers(ctx)
	for _, c := range running {
		if !IsTask(c.Labels, c.Names...) {
			continue
		}
		r, err := d.Engine.client.Current(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil || r.Container.HostConfig == nil {
			continue
		}
		if log := r.Container.HostConfig.LogConfig; log.Type == "json-file" && log.Config["max-size"] == "" {
			return true
		}
	}
	return false
}
