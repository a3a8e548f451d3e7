package inventorynode

import (
	"context"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/data/hostfolders"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
)

// describeTasks returns the containers of tasks that run with a writable mount, are paused, or have lost a process.
func describeTasks(l *localengine.Listing, kills *taskcontainer.MemoryKills) []*skep.TaskContainer {
	var described []*skep.TaskContainer
	for _, c := range l.Running {
		if !localengine.IsTask(c.Labels, c.Names...) {
			continue
		}
		task := &skep.TaskContainer{
			TaskId: c.Labels[localengine.TaskIDLabel], Name: localengine.NameOf(c), State: skep.TaskContainer_RUNNING,
			OomKilled: kills.Recent(c.ID), Mounts: hostfolders.WritableMounts(c.Mounts),
		}
		if c.State == container.StatePaused && !slices.Contains(l.PausedByBackup, c.ID) {
			task.State = skep.TaskContainer_PAUSED
		}
		if len(task.Mounts) > 0 || task.State == skep.TaskContainer_PAUSED || task.OomKilled {
			described = append(described, task)
		}
	}
	return described
}

// addFailedChecks inspects the tasks with data and a health check. Until the retries are used up, neither a listing nor
// a change of status shows that the check fails.
func addFailedChecks(ctx context.Context, e *localengine.Engine, tasks []*skep.TaskContainer, running []container.Summary) {
	checked := map[string]bool{}
	for _, c := range running {
		checked[localengine.NameOf(c)] = strings.Contains(c.Status, "health")
	}
	for _, task := range tasks {
		if len(task.Mounts) == 0 || !checked[task.Name] {
			continue
		}
		r, err := e.Docker(ctx).ContainerInspect(ctx, task.Name, client.ContainerInspectOptions{})
		if err != nil || r.Container.State == nil || r.Container.State.Health == nil {
			continue // it may be gone by now
		}
		task.FailedChecks = uint32(r.Container.State.Health.FailingStreak)
	}
}
