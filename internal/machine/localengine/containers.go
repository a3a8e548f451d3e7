package localengine

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/unnamed"
)

// describeTasks returns the containers of tasks that run with a writable mount, are paused, or have lost a process.
func describeTasks(l *listing, kills *memoryKills) []*skep.TaskContainer {
	var described []*skep.TaskContainer
	for _, c := range l.running {
		if !IsTask(c.Labels, c.Names...) {
			continue
		}
		task := &skep.TaskContainer{
			TaskId: c.Labels[taskIDLabel], Name: nameOf(c), State: skep.TaskContainer_RUNNING,
			OomKilled: kills.recent(c.ID), Mounts: writableMounts(c.Mounts),
		}
		if c.State == container.StatePaused && !slices.Contains(l.pausedByBackup, c.ID) {
			task.State = skep.TaskContainer_PAUSED
		}
		if len(task.Mounts) > 0 || task.State == skep.TaskContainer_PAUSED || task.OomKilled {
			described = append(described, task)
		}
	}
	return described
}

func isHostPath(m container.MountPoint) bool {
	return m.Type == mount.TypeBind && claims.KindOf(nil, claims.Bind(m.Source)).IsHostPath()
}

// writableMounts sorts its result, because an engine lists the mounts in another order each time.
func writableMounts(mounts []container.MountPoint) []*skep.WritableMount {
	var writable []*skep.WritableMount
	for _, m := range mounts {
		switch {
		case !m.RW:
		case m.Type == mount.TypeVolume:
			writable = append(writable, &skep.WritableMount{
				Source: m.Name, Target: m.Destination, Anonymous: unnamed.IsAnonymousName(m.Name),
			})
		case isHostPath(m):
			writable = append(writable, &skep.WritableMount{Source: m.Source, Target: m.Destination})
		}
	}
	slices.SortFunc(writable, func(a, b *skep.WritableMount) int { return strings.Compare(a.Target, b.Target) })
	return writable
}
