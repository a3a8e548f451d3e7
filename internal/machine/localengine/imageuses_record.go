package localengine

import (
	"context"
	"log/slog"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/model"
)

// oneOffName matches the service of a one-off task. It has the image of a deployed service, and a new name each time.
var oneOffName = regexp.MustCompile(`-run-[a-z0-9]{6}$`)

// useOwnerOf returns the service of a container with these labels and names, unless that has no lasting name.
func useOwnerOf(labels map[string]string, names ...string) (_ useOwner, found bool) {
	if IsTask(labels, names...) { // a task may have Compose's labels too
		owner := useOwner{project: labels[model.StackLabel], service: labels[serviceNameLabel]}
		return owner, owner.project != "" && !oneOffName.MatchString(owner.service)
	}
	owner := useOwner{project: labels[composeProjectLabel], service: labels[composeServiceLabel], compose: true}
	return owner, owner.project != "" && owner.service != "" && isComposeService(container.Summary{Labels: labels, Names: names})
}

// recordStart remembers the image of a container that has just started. It may be gone before the next report.
func (d *Disk) recordStart(ctx context.Context, event events.Message, containerdStore bool) {
	if event.Type != events.ContainerEventType || event.Action != events.ActionStart {
		return
	}
	owner, found := useOwnerOf(event.Actor.Attributes, event.Actor.Attributes["name"])
	if !found {
		return
	}
	if use, isRead := d.readUse(ctx, owner, event.Actor.ID, containerdStore); isRead {
		at := time.Unix(0, event.TimeNano)
		d.editUses(ctx, func(uses ImageUses) ImageUses { return uses.with(use, at).usedAt(use.Sources, at) })
	}
}

// imageUses brings the remembered uses up to date with a listing, and returns them.
func (d *Disk) imageUses(ctx context.Context, l *listing, predecessors []*skep.ComposePredecessor) []*skep.ImageUse {
	latest := latestOfEachService(l)
	for _, p := range predecessors {
		// Under release 0.10.0, the stack may have gone on from the image of a stopped container, and left no record.
		// The containerd store has another reason for a predecessor without digests: it lists none once the tag has moved.
		owner := useOwner{p.Project, p.Service, true}
		lostItsTag := usesContainerdStore(l.info) && latest[owner].Image == latest[owner].ImageID
		if len(p.Digests) == 0 && latest[owner].State != container.StateRunning && !lostItsTag {
			delete(latest, owner)
		}
	}
	current := d.readUses(ctx, latest, usesContainerdStore(l.info))
	hasContainer := func(owner useOwner) bool { return latest[owner].ID != "" }
	exists := func(source string) bool {
		if strings.HasPrefix(source, "/") {
			return len(d.resolver.resolve(ctx, []string{source})) > 0
		}
		return slices.ContainsFunc(l.volumes, func(v volume.Volume) bool { return v.Name == source })
	}
	return d.editUses(ctx, func(uses ImageUses) ImageUses {
		for _, use := range current {
			uses = uses.with(use, l.at)
			if latest[use.owner()].State == container.StateRunning {
				uses = uses.usedAt(use.Sources, l.at)
			}
		}
		return uses.aged(l.at, hasContainer, exists)
	}).reported()
}

// latestOfEachService returns the newest running task of each service, and the newest container of Compose that has run.
func latestOfEachService(l *listing) map[useOwner]container.Summary {
	latest := map[useOwner]container.Summary{}
	for _, c := range slices.Concat(l.running, l.ofCompose) {
		owner, found := useOwnerOf(c.Labels, c.Names...)
		counts := owner.compose && c.State != container.StateCreated || c.State == container.StateRunning
		if found && counts && c.Created > latest[owner].Created {
			latest[owner] = c
		}
	}
	return latest
}

// readUses inspects each container once. Those that a busy engine leaves out are tried again for the next report.
func (d *Disk) readUses(ctx context.Context, containers map[useOwner]container.Summary, containerdStore bool) map[string]ImageUse {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	var before map[string]ImageUse
	if stored := d.usesByContainer.Load(); stored != nil {
		before = *stored
	}
	after := map[string]ImageUse{}
	for owner, c := range containers {
		use, isRead := before[c.ID]
		if !isRead {
			use, isRead = d.readUse(ctx, owner, c.ID, containerdStore)
		}
		if isRead {
			after[c.ID] = use
		}
	}
	d.usesByContainer.Store(&after)
	return after
}

func (d *Disk) readUse(ctx context.Context, owner useOwner, containerID string, containerdStore bool) (_ ImageUse, isRead bool) {
	inspected, err := d.Engine.Docker(ctx).ContainerInspect(ctx, containerID, client.ContainerInspectOptions{})
	c := inspected.Container
	if err != nil || c.Config == nil || c.State == nil {
		return ImageUse{}, false
	}
	started, err := time.Parse(time.RFC3339Nano, c.State.StartedAt)
	if err != nil {
		return ImageUse{}, false
	}
	image, err := d.Engine.describeImage(ctx, c.Config.Image, c.Image, containerdStore)
	use := ImageUse{
		Project: owner.project, Service: owner.service, Compose: owner.compose,
		Tag: image.tag, Digests: image.digests, MayBeLocal: image.mayBeLocal, Since: started.UTC(),
	}
	for _, m := range writableMounts(c.Mounts) {
		if !m.Anonymous {
			use.Sources = append(use.Sources, m.Source)
		}
	}
	slices.Sort(use.Sources)
	use.Sources = slices.Compact(use.Sources)
	return use, err == nil
}

// RecordRestore remembers that a backup has replaced a volume or a folder of a stack. images are those that used the data
// when the backup was made. There are none if that is unknown.
func (d *Disk) RecordRestore(ctx context.Context, stack, source string, images []string) {
	unknown := ImageUse{Project: stack, Restored: true, Sources: []string{source}, Since: time.Now().UTC()}
	var restored ImageUses
	for _, image := range images {
		use := unknown
		tag, digest, _ := strings.Cut(image, "@")
		if use.Tag = tag; digest != "" {
			use.Digests = []string{digest}
		}
		restored = append(restored, use)
	}
	if len(restored) == 0 {
		restored = ImageUses{unknown}
	}
	d.editUses(ctx, func(uses ImageUses) ImageUses {
		return append(uses.usedAt(unknown.Sources, unknown.Since), restored...)
	})
}

// ForgetRestore takes back [Disk.RecordRestore].
func (d *Disk) ForgetRestore(ctx context.Context, source string) {
	d.editUses(ctx, func(uses ImageUses) ImageUses { return uses.usedAt([]string{source}, time.Now()) })
}

// editUses changes the record and returns it. A failure is only logged, because it must not stop a report or a restore.
func (d *Disk) editUses(ctx context.Context, change func(ImageUses) ImageUses) (after ImageUses) {
	err := d.EditImageUses(func(stored *ImageUses) bool {
		before := *stored
		after = change(slices.Clone(before)).limited()
		*stored = after
		return len(before)+len(after) > 0 && !reflect.DeepEqual(before, after)
	})
	if err != nil {
		d.Log.WarnContext(ctx, "failed to record which images have run", slog.Any("error", err))
	}
	return after
}
