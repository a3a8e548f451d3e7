package imagehistory

import (
	"context"
	"log/slog"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/data/hostfolders"
	"skep/internal/engine/localengine"
	"skep/model"
)

// Recorder keeps the node's record of the images that services have run. All exported fields are required.
type Recorder struct {
	Engine *localengine.Engine
	// Folders tells whether the folders of a use still exist.
	Folders *hostfolders.Tracker
	// EditUses calls edit with the stored record, and saves it if edit returns true.
	EditUses func(edit func(*Uses) bool) error
	Log      *slog.Logger

	// usesByContainer is the latest result of readUses.
	usesByContainer atomic.Pointer[map[string]Use]
	// copyPath names the copy of the uses, once it has been read. copied is what was last written there, and EditUses
	// guards it.
	copyPath atomic.Pointer[string]
	copied   Uses
}

// oneOffName matches the service of a one-off task. It has the image of a deployed service, and a new name each time.
var oneOffName = regexp.MustCompile(`-run-[a-z0-9]{6}$`)

// useOwnerOf returns the service of a container with these labels and names, unless that has no lasting name.
func useOwnerOf(labels map[string]string, names ...string) (_ useOwner, found bool) {
	if localengine.IsTask(labels, names...) { // a task may have Compose's labels too
		owner := useOwner{project: labels[model.StackLabel], service: labels[localengine.ServiceNameLabel]}
		return owner, owner.service != "" && !oneOffName.MatchString(owner.service)
	}
	owner := useOwner{project: labels[localengine.ComposeProjectLabel], service: labels[localengine.ComposeServiceLabel], compose: true}
	return owner, owner.project != "" && owner.service != "" && localengine.IsComposeService(container.Summary{Labels: labels, Names: names})
}

// RecordStart remembers the image of a container that has just started. It may be gone before the next report.
func (r *Recorder) RecordStart(ctx context.Context, event events.Message, containerdStore bool) {
	if event.Type != events.ContainerEventType || event.Action != events.ActionStart {
		return
	}
	owner, found := useOwnerOf(event.Actor.Attributes, event.Actor.Attributes["name"])
	if !found {
		return
	}
	if use, isRead := r.readUse(ctx, owner, event.Actor.ID, containerdStore); isRead {
		at := time.Unix(0, event.TimeNano)
		r.editUses(ctx, func(uses Uses) Uses { return uses.with(use, at).ranAt(use, at) })
	}
}

// Uses brings the remembered uses up to date with a listing, and returns them.
func (r *Recorder) Uses(ctx context.Context, l *localengine.Listing, predecessors []*skep.ComposePredecessor) []*skep.ImageUse {
	r.adoptCopy(ctx, l.Info.DockerRootDir)
	latest := latestOfEachService(l)
	for _, p := range predecessors {
		// Under release 0.10.0, the stack may have gone on from the image of a stopped container, and left no record.
		// The containerd store has another reason for a predecessor without digests: it lists none once the tag has moved.
		owner := useOwner{p.Project, p.Service, true}
		lostItsTag := localengine.UsesContainerdStore(l.Info) && latest[owner].Image == latest[owner].ImageID
		if len(p.Digests) == 0 && latest[owner].State != container.StateRunning && !lostItsTag {
			delete(latest, owner)
		}
	}
	current := r.readUses(ctx, latest, localengine.UsesContainerdStore(l.Info))
	hasContainer := func(owner useOwner) bool { return latest[owner].ID != "" }
	exists := func(source string) bool {
		if strings.HasPrefix(source, "/") {
			return len(r.Folders.Resolve(ctx, []string{source})) > 0
		}
		return slices.ContainsFunc(l.Volumes, func(v volume.Volume) bool { return v.Name == source })
	}
	return r.editUses(ctx, func(uses Uses) Uses {
		for _, use := range current {
			uses = uses.with(use, l.At)
			if latest[use.owner()].State == container.StateRunning {
				uses = uses.ranAt(use, l.At)
			}
		}
		return uses.aged(l.At, hasContainer, exists)
	}).reported()
}

// latestOfEachService returns the newest running task of each service, and the newest container of Compose that has run.
func latestOfEachService(l *localengine.Listing) map[useOwner]container.Summary {
	latest := map[useOwner]container.Summary{}
	for _, c := range slices.Concat(l.Running, l.OfCompose) {
		owner, found := useOwnerOf(c.Labels, c.Names...)
		counts := owner.compose && c.State != container.StateCreated || c.State == container.StateRunning
		if found && counts && c.Created > latest[owner].Created {
			latest[owner] = c
		}
	}
	return latest
}

// readUses inspects each container once. Those that a busy engine leaves out are tried again for the next report.
func (r *Recorder) readUses(ctx context.Context, containers map[useOwner]container.Summary, containerdStore bool) map[string]Use {
	ctx, cancel := context.WithTimeout(ctx, localengine.DetailTimeout)
	defer cancel()
	var before map[string]Use
	if stored := r.usesByContainer.Load(); stored != nil {
		before = *stored
	}
	after := map[string]Use{}
	for owner, c := range containers {
		use, isRead := before[c.ID]
		if !isRead {
			use, isRead = r.readUse(ctx, owner, c.ID, containerdStore)
		}
		if isRead {
			after[c.ID] = use
		}
	}
	r.usesByContainer.Store(&after)
	return after
}

func (r *Recorder) readUse(ctx context.Context, owner useOwner, containerID string, containerdStore bool) (_ Use, isRead bool) {
	inspected, err := r.Engine.Docker(ctx).ContainerInspect(ctx, containerID, client.ContainerInspectOptions{})
	c := inspected.Container
	if err != nil || c.Config == nil || c.State == nil {
		return Use{}, false
	}
	started, err := time.Parse(time.RFC3339Nano, c.State.StartedAt)
	if err != nil {
		return Use{}, false
	}
	image, err := describeImage(ctx, r.Engine, c.Config.Image, c.Image, containerdStore)
	use := Use{
		Project: owner.project, Service: owner.service, Compose: owner.compose,
		Tag: image.tag, Repository: image.repository, Digests: image.digests, MayBeLocal: image.mayBeLocal, Since: started.UTC(),
	}
	for _, m := range hostfolders.WritableMounts(c.Mounts) {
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
func (r *Recorder) RecordRestore(ctx context.Context, stack, source string, images []string, savedAt time.Time) {
	unknown := Use{Project: stack, Restored: true, Sources: []string{source}, Since: time.Now().UTC(), SavedAt: savedAt}
	var restored Uses
	for _, image := range images {
		use := unknown
		tag, digest, _ := strings.Cut(image, "@")
		if use.Tag = tag; digest != "" {
			use.Digests = []string{digest}
		}
		restored = append(restored, use)
	}
	if len(restored) == 0 {
		restored = Uses{unknown}
	}
	r.editUses(ctx, func(uses Uses) Uses {
		return append(uses.replacedAt(source, unknown.Since), restored...)
	})
}

// ForgetRestore takes back [Recorder.RecordRestore].
func (r *Recorder) ForgetRestore(ctx context.Context, source string) {
	r.editUses(ctx, func(uses Uses) Uses { return uses.replacedAt(source, time.Now()) })
}

// editUses changes the record and returns it. A failure is only logged, because it must not stop a report or a restore.
func (r *Recorder) editUses(ctx context.Context, change func(Uses) Uses) (after Uses) {
	err := r.EditUses(func(stored *Uses) bool {
		before := *stored
		after = change(slices.Clone(before)).limited()
		*stored = after
		if err := r.writeCopy(after); err != nil { // swarmd may lack access to the directory
			r.Log.DebugContext(ctx, "failed to copy the record of the images that have run", slog.Any("error", err))
		}
		return len(before)+len(after) > 0 && !reflect.DeepEqual(before, after)
	})
	if err != nil {
		r.Log.WarnContext(ctx, "failed to record which images have run", slog.Any("error", err))
	}
	return after
}
