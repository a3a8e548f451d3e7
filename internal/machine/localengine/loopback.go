package localengine

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/internal/docker/loopback"
	"skep/internal/state"
)

const serviceNameLabel = "com.docker.swarm.service.name"

// WatchLoopbackTasks implements loopback.Server.Watch.
func (e *Engine) WatchLoopbackTasks(ctx context.Context, changed func()) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// An engine answers before it subscribes, so it is asked for the events since now.
	stream := e.client.Current(ctx).Events(ctx, client.EventsListOptions{
		Since:   strconv.FormatInt(time.Now().Unix(), 10),
		Filters: client.Filters{}.Add("type", "container").Add("event", "create", "start").Add("label", state.LoopbackPortsLabel),
	})
	for {
		changed()
		select {
		case <-stream.Err: //nolint:errcheck // the caller watches again, whatever has ended the stream
			return
		case <-stream.Messages:
		}
	}
}

// LoopbackTasks implements loopback.Server.Tasks. Calls must not overlap.
func (d *Disk) LoopbackTasks(ctx context.Context) ([]loopback.Task, error) {
	ctx, cancel := context.WithTimeout(ctx, infoTimeout)
	defer cancel()
	docker := d.Engine.Docker(ctx)
	filters := client.Filters{}.Add("label", state.LoopbackPortsLabel).Add("status", "created", "running", "paused")
	found, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filters})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(found.Items, func(a, b container.Summary) int {
		return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.ID, b.ID))
	})
	var tasks []loopback.Task
	var images []string
	for _, c := range found.Items {
		ports, err := state.ParseLoopbackPorts(c.Labels[state.LoopbackPortsLabel])
		if err != nil || !IsTask(c.Labels, c.Names...) {
			continue
		}
		// A container inherits the labels of its image, which no manager has compared with a user's grants.
		if !slices.Contains(d.checkedImages(ctx), c.ImageID) {
			image, err := docker.ImageInspect(ctx, c.ImageID)
			if err != nil && !cerrdefs.IsNotFound(err) {
				return nil, err
			}
			if err != nil || image.Config != nil && image.Config.Labels[state.LoopbackPortsLabel] != "" {
				continue
			}
		}
		images = append(images, c.ImageID)
		t := loopback.Task{Service: c.Labels[serviceNameLabel], Created: time.Unix(c.Created, 0), Ports: ports}
		if c.State != container.StateCreated {
			t.Ready = !strings.Contains(c.Status, "health: starting") && !strings.Contains(c.Status, "unhealthy")
			t.Dial = func(ctx context.Context, port uint32) (net.Conn, error) {
				// Not through the container's loopback, which programs such as PostgreSQL trust.
				return (&taskContainer{docker: d.Engine.Docker(ctx), id: c.ID}).dial(ctx, port)
			}
		}
		tasks = append(tasks, t)
	}
	d.setCheckedImages(ctx, images)
	return tasks, nil
}

// checkedImages returns the IDs of the images of loopback tasks that set no loopback ports themselves. The node
// remembers these, because the containerd store forgets the image of a running container when a build takes its tag.
func (d *Disk) checkedImages(ctx context.Context) []string {
	d.loadChecked.Do(func() {
		if err := d.EditLoopbackImages(func(stored *[]string) bool { d.checked = *stored; return false }); err != nil {
			d.Log.DebugContext(ctx, "failed to read the images of loopback tasks", slog.Any("error", err))
		}
	})
	return d.checked
}

func (d *Disk) setCheckedImages(ctx context.Context, images []string) {
	slices.Sort(images)
	if images = slices.Compact(images); slices.Equal(images, d.checkedImages(ctx)) {
		return
	}
	d.checked = images
	if err := d.EditLoopbackImages(func(stored *[]string) bool { *stored = images; return true }); err != nil {
		d.Log.DebugContext(ctx, "failed to remember the images of loopback tasks", slog.Any("error", err))
	}
}
