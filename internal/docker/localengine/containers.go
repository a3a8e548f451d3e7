package localengine

import (
	"context"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/unnamed"
)

// taskContainers describes the containers that belong in a report, given those that run. An engine lists everything
// but a kill for memory, which the events tell, so a poll inspects nothing.
func (d *Disk) taskContainers(ctx context.Context, running []container.Summary) ([]*skep.TaskContainer, error) {
	killed, err := d.killedContainers(ctx)
	if err != nil {
		return nil, err
	}
	return describeTasks(running, killed), nil
}

// killedContainers lists the containers in oomKilled, and forgets those that were removed.
func (d *Disk) killedContainers(ctx context.Context) ([]container.Summary, error) {
	var ids []string
	for id := range d.oomKilled.Range {
		ids = append(ids, id.(string))
	}
	if len(ids) == 0 {
		return nil, nil
	}
	options := client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("id", ids...)}
	list, err := d.Engine.client.Current(ctx).ContainerList(ctx, options)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		if !slices.ContainsFunc(list.Items, func(c container.Summary) bool { return c.ID == id }) {
			d.oomKilled.Delete(id)
		}
	}
	return list.Items, nil
}

// findOOMKills adds the kills to oomKilled that happened while swarmd did not follow the events.
func (d *Disk) findOOMKills(ctx context.Context, containers []container.Summary) error {
	for _, c := range containers {
		if !IsTask(c.Labels, c.Names...) {
			continue
		}
		r, err := d.Engine.client.Current(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if cerrdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		if r.Container.State != nil && r.Container.State.OOMKilled {
			d.oomKilled.Store(c.ID, true)
		}
	}
	return nil
}

// describeTasks returns the containers of tasks that run with a writable mount, are paused, or are among killed.
func describeTasks(running, killed []container.Summary) []*skep.TaskContainer {
	byID := map[string]*skep.TaskContainer{}
	for _, c := range running {
		if IsTask(c.Labels, c.Names...) {
			byID[c.ID] = describeTask(c)
		}
	}
	for _, c := range killed {
		byID[c.ID] = describeTask(c)
		byID[c.ID].OomKilled = true
	}
	var described []*skep.TaskContainer
	for _, c := range byID {
		if len(c.Mounts) > 0 || c.State == skep.TaskContainer_PAUSED || c.OomKilled {
			described = append(described, c)
		}
	}
	return described
}

func describeTask(c container.Summary) *skep.TaskContainer {
	described := &skep.TaskContainer{TaskId: c.Labels[taskIDLabel], Name: nameOf(c)}
	switch c.State {
	case container.StateCreated, container.StateExited, container.StateDead:
		return described
	case container.StatePaused:
		described.State = skep.TaskContainer_PAUSED
	default:
		described.State = skep.TaskContainer_RUNNING
	}
	described.Mounts = writableMounts(c.Mounts)
	return described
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
		case m.Type == mount.TypeBind && !claims.SystemPath(m.Source):
			writable = append(writable, &skep.WritableMount{Source: m.Source, Target: m.Destination})
		}
	}
	slices.SortFunc(writable, func(a, b *skep.WritableMount) int { return strings.Compare(a.Target, b.Target) })
	return writable
}
