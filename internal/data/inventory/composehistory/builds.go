package composehistory

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/engine/localengine"
	"skep/model/swarmname"
)

// Build identifies the image of a [Predecessor] on this machine, so that the first deploy can ship it
// instead of building. The image may also have been pulled: only the project's files tell.
type Build struct {
	ImageName string    `json:"image_name"`
	ImageID   string    `json:"image_id"`
	CreatedAt time.Time `json:"created_at"`
	// TaskImage is the image of the latest task that has run as this service since then, and TaskImageSince the Unix
	// time of the first task with it.
	TaskImage      string `json:"task_image,omitempty"`
	TaskImageSince int64  `json:"task_image_since,omitempty"`
}

// reported returns nil if the image is not known.
func (b Build) reported() *skep.ComposeBuild {
	if b.ImageID == "" {
		return nil
	}
	return &skep.ComposeBuild{
		ImageName: b.ImageName, ImageId: b.ImageID, CreatedAt: timestamppb.New(b.CreatedAt), TaskImage: b.TaskImage,
	}
}

// readBuilds fills in the builds that are not known yet, and the images of the running tasks. It must precede readImages.
func (r *Recorder) readBuilds(ctx context.Context, predecessors []Predecessor, l *localengine.Listing) {
	ctx, cancel := context.WithTimeout(ctx, localengine.DetailTimeout)
	defer cancel()
	latest := latestContainers(l.OfCompose)
	for i, p := range predecessors {
		c := latest[composeService{p.Project, p.Service}]
		if p.Build.ImageID != "" || c.Created != p.Created {
			continue
		}
		// Release 0.10.0 has stored this container without its build, and did not note the tasks that followed it.
		if p.ImageRead && !localengine.MayWrite(c) {
			continue
		}
		inspected, err := r.Engine.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil || inspected.Container.Config == nil {
			continue
		}
		if created, err := time.Parse(time.RFC3339Nano, inspected.Container.Created); err == nil {
			predecessors[i].Build = Build{ImageName: inspected.Container.Config.Image, ImageID: c.ImageID, CreatedAt: created.UTC()}
		}
	}
	byAge := func(a, b container.Summary) int { return cmp.Compare(a.Created, b.Created) }
	for _, c := range slices.SortedFunc(slices.Values(l.Running), byAge) {
		if localengine.IsTask(c.Labels, c.Names...) {
			noteTaskImage(predecessors, c.Labels[localengine.ServiceNameLabel], c.Image, c.Created)
		}
	}
}

// RecordTaskStart notes the image of a task at once, because it may convert its data and exit before the next report.
func (r *Recorder) RecordTaskStart(ctx context.Context, event events.Message) {
	if !localengine.IsTaskEvent(event) || event.Action != events.ActionStart {
		return
	}
	r.editingPredecessors.Lock()
	defer r.editingPredecessors.Unlock()
	err := r.EditPredecessors(func(list *[]Predecessor) bool {
		*list = slices.Clone(*list)
		return noteTaskImage(*list, event.Actor.Attributes[localengine.ServiceNameLabel], event.Actor.Attributes["image"], event.Time)
	})
	if err != nil {
		r.Log.DebugContext(ctx, "failed to remember the image of a task", slog.Any("error", err))
	}
}

// noteTaskImage records that a task of a service has run an image at a Unix time.
func noteTaskImage(predecessors []Predecessor, service, image string, at int64) (changed bool) {
	for i, p := range predecessors {
		stack := strings.TrimSuffix(p.Project, claims.OutsideSuffix)
		if service != swarmname.OfService(p.Project, p.Service) && service != swarmname.OfService(stack, p.Service) {
			continue
		}
		isLatest := at >= max(p.Created, p.Build.TaskImageSince) // a listing may be older than an event
		if p.Build.ImageID != "" && isLatest && p.Build.TaskImage != image {
			predecessors[i].Build.TaskImage, predecessors[i].Build.TaskImageSince = image, at
			changed = true
		}
	}
	return changed
}
