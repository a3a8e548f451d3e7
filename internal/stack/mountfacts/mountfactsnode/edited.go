package mountfactsnode

import (
	"context"
	"path/filepath"
	"time"

	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/project/compose"
)

// findEdits returns the requested paths whose settings have changed since a running task mounted them. Both times come
// from this machine's clock. What cannot be examined is left out.
func (i *Inspector) findEdits(ctx context.Context, requested spellings) (edited []*skep.EditedMount) {
	running, _ := i.Engine.Containers(ctx)
	for _, c := range running {
		for _, m := range c.Mounts {
			path := filepath.Clean(m.Source)
			if len(requested[path]) == 0 || !localengine.IsTask(c.Labels, c.Names...) {
				continue
			}
			at := compose.LastEdit(path, m.RW)
			if at.IsZero() { // a task keeps a data folder that was deleted and created again
				at = folderCreated(path)
			}
			if at.Unix() < c.Created || !i.startedBefore(ctx, c.ID, at) {
				continue
			}
			for _, spelling := range requested[path] {
				edited = append(edited, &skep.EditedMount{TaskId: c.Labels[localengine.TaskIDLabel], Path: spelling})
			}
		}
	}
	return edited
}

// folderCreated returns zero for a file, and if the file system does not tell.
func folderCreated(path string) time.Time {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path+"/", 0, unix.STATX_BTIME, &stat); err != nil || stat.Mask&unix.STATX_BTIME == 0 {
		return time.Time{}
	}
	return time.Unix(stat.Btime.Sec, int64(stat.Btime.Nsec))
}

func (i *Inspector) startedBefore(ctx context.Context, containerID string, at time.Time) bool {
	r, err := i.Engine.Docker(ctx).ContainerInspect(ctx, containerID, client.ContainerInspectOptions{})
	if err != nil || r.Container.State == nil {
		return false
	}
	started, err := time.Parse(time.RFC3339Nano, r.Container.State.StartedAt)
	return err == nil && started.Before(at)
}
