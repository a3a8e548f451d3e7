package localengine

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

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
	Log        *slog.Logger

	low, pruning atomic.Bool
}

// Measure describes the file system of the engine's data directory.
func (d *Disk) Measure(ctx context.Context) (*skep.EngineDisk, error) {
	info, err := d.Engine.Info(ctx)
	if err != nil {
		return nil, err
	}
	var stat unix.Statfs_t
	if err := unix.Statfs(info.DockerRootDir, &stat); err != nil {
		return nil, fmt.Errorf("swarmd cannot measure the engine's directory %s: %w", info.DockerRootDir, err)
	}
	disk := d.assess((stat.Blocks-stat.Bfree)*uint64(stat.Bsize), stat.Bavail*uint64(stat.Bsize))
	disk.Path, disk.UnrotatedLogs = info.DockerRootDir, d.hasUnrotatedLogs(ctx)
	return disk, nil
}

func (d *Disk) assess(used, available uint64) *skep.EngineDisk {
	total := max(used+available, 1)
	percent := uint32((100*used + total - 1) / total)
	low := percent >= lowPercent || (d.low.Load() && percent >= recoveredPercent)
	d.low.Store(low)
	return &skep.EngineDisk{UsedBytes: used, AvailableBytes: available, UsedPercent: percent, Low: low}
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
