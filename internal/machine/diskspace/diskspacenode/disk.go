package diskspacenode

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/machine/hostmemory"
)

// A disk is low from lowPercent until it is below recoveredPercent. The node keeps that state, so
// that all managers agree on it.
const lowPercent, recoveredPercent = 90, 85

// Disk measures an engine's disk and prunes its images. All exported fields are required.
type Disk struct {
	Engine *localengine.Engine
	// Listings spares an idle engine the requests of a measurement.
	Listings *localengine.ListingCache
	// EditImages calls edit with the stored record, which is not nil, and saves it if edit returns true.
	EditImages func(edit func(TaskImages) bool) error
	Log        *slog.Logger

	memory hostmemory.Gauge
	// unrotated says, by container ID, whether the log of a running task has no limit.
	unrotated atomic.Pointer[map[string]bool]

	pruning atomic.Bool
	// low and lowInodes have the paths whose disk is low on space, and on inodes.
	low, lowInodes sync.Map
	// ImageDirs is containerd's last answer. A low disk must not seem to recover while containerd is slow.
	imageDirs atomic.Pointer[[]string]
}

// Measure describes the file systems of the engine's data directory and of its images, and the machine's memory.
func (d *Disk) Measure(ctx context.Context) (*skep.EngineDisk, error) {
	info, running, err := d.survey(ctx)
	if err != nil {
		return nil, err
	}
	disk, device, err := d.measureDir(info.DockerRootDir)
	if err != nil {
		return nil, err
	}
	if localengine.UsesContainerdStore(info) {
		disk.ImageDisks = d.measureImageDisks(ctx, info, device)
	}
	disk.UnrotatedLogs = d.hasUnrotatedLogs(ctx, running)
	disk.NoMemoryLimits = !info.MemoryLimit
	disk.Memory = d.memory.Measure(time.Now(), shortNames(running))
	return disk, nil
}

// survey returns the engine's information and its running containers, unless it is too busy to list them.
func (d *Disk) survey(ctx context.Context) (system.Info, []container.Summary, error) {
	if l := d.Listings.Current(); l != nil {
		return l.Info, l.Running, nil
	}
	info, err := d.Engine.Info(ctx)
	if err != nil {
		return system.Info{}, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, localengine.DetailTimeout)
	defer cancel()
	running, _ := d.Engine.Containers(ctx)
	return info, running, nil
}

// shortNames returns the names of containers by ID. That of a task is its slot, such as "db.1".
func shortNames(containers []container.Summary) map[string]string {
	names := map[string]string{}
	for _, c := range containers {
		names[c.ID] = strings.TrimSuffix(localengine.NameOf(c), "."+c.Labels[localengine.TaskIDLabel])
	}
	return names
}

// measureImageDisks describes each file system of the containerd image store other than dataDevice.
func (d *Disk) measureImageDisks(ctx context.Context, info system.Info, dataDevice uint64) []*skep.EngineDisk {
	if dirs, err := localengine.ImageDirs(ctx, info); err == nil {
		d.imageDirs.Store(&dirs)
	} else if d.imageDirs.Load() == nil {
		return []*skep.EngineDisk{{Error: localengine.DescribeError(fmt.Errorf("swarmd cannot find the engine's images: %w", err))}}
	}
	var disks []*skep.EngineDisk
	measured := map[uint64]bool{dataDevice: true}
	for _, dir := range *d.imageDirs.Load() {
		switch disk, device, err := d.measureDir(dir); {
		case err != nil:
			disks = append(disks, &skep.EngineDisk{Error: localengine.DescribeError(err)})
		case !measured[device]:
			disks, measured[device] = append(disks, disk), true
		}
	}
	return disks
}

func (d *Disk) measureDir(dir string) (_ *skep.EngineDisk, device uint64, _ error) {
	var file unix.Stat_t
	if err := unix.Stat(dir, &file); err != nil {
		return nil, 0, fmt.Errorf("swarmd cannot measure the engine's directory %s: %w", dir, err)
	}
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return nil, 0, fmt.Errorf("swarmd cannot measure the engine's directory %s: %w", dir, err)
	}
	disk := d.assess(dir, (stat.Blocks-stat.Bfree)*uint64(stat.Bsize), stat.Bavail*uint64(stat.Bsize))
	d.assessInodes(disk, stat.Files, stat.Ffree)
	return disk, uint64(file.Dev), nil //nolint:unconvert // it has 32 bits on some platforms
}

func (d *Disk) assess(dir string, used, available uint64) *skep.EngineDisk {
	percent, low := usage(&d.low, dir, used, available)
	return &skep.EngineDisk{Path: dir, UsedBytes: used, AvailableBytes: available, UsedPercent: percent, Low: low}
}

// assessInodes adds the inodes to disk. A file system without a limit, such as Btrfs, has a total of 0.
func (d *Disk) assessInodes(disk *skep.EngineDisk, total, available uint64) {
	disk.AvailableInodes = min(available, total)
	disk.UsedInodesPercent, disk.LowInodes = usage(&d.lowInodes, disk.Path, total-disk.AvailableInodes, disk.AvailableInodes)
}

// usage rounds up as df does, and updates lowPaths.
func usage(lowPaths *sync.Map, dir string, used, available uint64) (percent uint32, low bool) {
	total := max(used+available, 1)
	percent = uint32(math.Ceil(100 * float64(used) / float64(total)))
	_, wasLow := lowPaths.Load(dir)
	low = percent >= lowPercent || (wasLow && percent >= recoveredPercent)
	if low {
		lowPaths.Store(dir, struct{}{})
	} else {
		lowPaths.Delete(dir)
	}
	return percent, low
}

// hasUnrotatedLogs looks at the running tasks, because an engine does not report its default log options. It inspects
// each container once.
func (d *Disk) hasUnrotatedLogs(ctx context.Context, running []container.Summary) bool {
	ctx, cancel := context.WithTimeout(ctx, localengine.DetailTimeout)
	defer cancel()
	before, after := *cmp.Or(d.unrotated.Load(), &map[string]bool{}), map[string]bool{}
	defer d.unrotated.Store(&after)
	for _, c := range running {
		unrotated, known := before[c.ID]
		if !known && localengine.IsTask(c.Labels, c.Names...) {
			r, err := d.Engine.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
			if err != nil || r.Container.HostConfig == nil {
				continue
			}
			log := r.Container.HostConfig.LogConfig
			unrotated = log.Type == "json-file" && log.Config["max-size"] == ""
		}
		if after[c.ID] = unrotated; unrotated {
			return true
		}
	}
	return false
}
