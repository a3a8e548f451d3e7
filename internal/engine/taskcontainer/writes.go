package taskcontainer

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/model"
)

// startLag is how much earlier than its recorded start a container may have run. Before version 27, an engine notes the
// time only after the process has started.
const startLag = 5 * time.Second

// ageError is how much older a deploy may be than the leader says. The leader waits ten seconds for a reply, and another
// leader's clock may have dated the deploy.
const ageError = 15 * time.Second

// FindWrites compares the change times in the data of a task with its start. Both come from this machine's clock.
func (f *Finder) FindWrites(ctx context.Context, request *skep.NodeFindWrites) (*skep.NodeWrites, error) {
	var deployBegan time.Time
	if age := request.GetDeployAge(); age != nil {
		deployBegan = time.Now().Add(-age.AsDuration() - ageError)
	}
	c, err := f.inspectTask(ctx, request.GetTaskId())
	if err != nil {
		return nil, err
	}
	started, err := time.Parse(time.RFC3339Nano, c.State.StartedAt)
	if err != nil {
		return nil, fmt.Errorf("read the start of the task's container: %w", err)
	}
	if started.IsZero() {
		return &skep.NodeWrites{Untouched: true}, nil
	}
	since, known := firstPossibleWrite(started, f.stoppedAt(ctx, request.GetPreviousTaskId()), deployBegan)
	if !known {
		return &skep.NodeWrites{}, nil
	}
	for _, target := range request.GetTargets() {
		source, err := f.sourceOf(ctx, c, target)
		if err != nil {
			return nil, err
		}
		if changed, err := changedSince(ctx, source, since); changed || err != nil {
			return &skep.NodeWrites{}, err
		}
	}
	return &skep.NodeWrites{Untouched: true}, nil
}

// firstPossibleWrite returns the time after which a change may be that of the new image. The start of its task is not enough,
// because the history of a crash loop can lack the task that wrote. oldStopped and deployBegan are zero if they are unknown.
func firstPossibleWrite(started, oldStopped, deployBegan time.Time) (_ time.Time, known bool) {
	if oldStopped.IsZero() || oldStopped.After(started) {
		return time.Time{}, false
	}
	earliestStart := slices.MinFunc([]time.Time{started.Add(-startLag), deployBegan}, time.Time.Compare)
	if earliestStart.After(oldStopped) { // the service was stopped, and its owner may have edited its files
		return earliestStart, true
	}
	return oldStopped, true
}

// inspectTask returns the container of a task, which may have ended. The result has a State.
func (f *Finder) inspectTask(ctx context.Context, taskID string) (*container.InspectResponse, error) {
	c, err := Find(ctx, f.Engine, taskID, client.ContainerListOptions{All: true, Filters: client.Filters{}})
	if err != nil {
		return nil, err
	}
	r, err := c.Docker.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil {
		return nil, fmt.Errorf("ask its Docker Engine for the task's container: %w", err)
	}
	if r.Container.State == nil {
		return nil, model.Errorf(model.Unknown, "its Docker Engine reports no state of the task's container")
	}
	return &r.Container, nil
}

// stoppedAt returns when the container of a task ended, or the zero time.
func (f *Finder) stoppedAt(ctx context.Context, taskID string) time.Time {
	c, err := f.inspectTask(ctx, taskID)
	if err != nil || c.State.Running {
		return time.Time{}
	}
	finished, _ := time.Parse(time.RFC3339Nano, c.State.FinishedAt)
	return finished
}

// sourceOf returns the path on this machine that a container mounts at a target.
func (f *Finder) sourceOf(ctx context.Context, c *container.InspectResponse, target string) (string, error) {
	i := slices.IndexFunc(c.Mounts, func(m container.MountPoint) bool { return path.Clean(m.Destination) == path.Clean(target) })
	if i < 0 {
		return "", model.Errorf(model.NotFound, "the task's container has no mount at %.200s", target)
	}
	m := c.Mounts[i]
	if m.Type != mount.TypeVolume {
		return m.Source, nil
	}
	found, err := f.Engine.Docker(ctx).VolumeInspect(ctx, m.Name, client.VolumeInspectOptions{})
	if err != nil {
		return "", fmt.Errorf("ask its Docker Engine for volume %s: %w", m.Name, err)
	}
	if model.IsDefinedVolume(found.Volume.Driver, found.Volume.Options) { // its mount point is empty while no container runs
		return "", model.Errorf(model.Precondition, "volume %s has a driver or options, so its data is elsewhere", m.Name)
	}
	return found.Volume.Mountpoint, nil
}

// changedSince reports whether a file at or below root has changed since a time, or a folder has gained or lost an entry.
// The mode and the owner of a folder do not count, because many images set them at every start, also before they refuse their data.
func changedSince(ctx context.Context, root string, since time.Time) (changed bool, _ error) {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return false, err
	}
	err = filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		var stat unix.Stat_t
		if err := unix.Lstat(name, &stat); err != nil {
			return &fs.PathError{Op: "stat", Path: name, Err: err}
		}
		at := stat.Ctim
		if entry.IsDir() {
			at = stat.Mtim
		}
		if time.Unix(at.Unix()).After(since) {
			changed = true
			return fs.SkipAll
		}
		return ctx.Err()
	})
	return changed, err
}
