package composehistory

import (
	"cmp"
	"context"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/data/hostfolders"
	"skep/internal/engine/localengine"
)

const (
	maxPredecessors = 200
	// predecessorLifetime is how long a removed container is remembered.
	predecessorLifetime = 30 * 24 * time.Hour
)

// Predecessor is the latest container of a Compose service. The node remembers it, because "docker compose down"
// removes it before the first deploy, which has to start with the same image and the same data.
type Predecessor struct {
	Project string  `json:"project"`
	Service string  `json:"service"`
	Created int64   `json:"created"`
	Mounts  []Mount `json:"mounts,omitempty"`
	// ImageRead is set once the engine has told Tag and Digests. They are cleared when the image is superseded.
	ImageRead bool     `json:"image_read,omitempty"`
	Tag       string   `json:"tag,omitempty"`
	Digests   []string `json:"digests,omitempty"`
	Build     Build    `json:"build,omitzero"`
	// Removed is the Unix time at which the node first missed the container.
	Removed int64 `json:"removed,omitempty"`
}

// Mount is a named volume or a folder to which a container can write.
type Mount struct {
	Source string `json:"source"`
	Target string `json:"target"`
}

// composeService identifies a service of a Compose project.
type composeService struct{ project, service string }

func (p Predecessor) reported() *skep.ComposePredecessor {
	reported := &skep.ComposePredecessor{Project: p.Project, Service: p.Service, Tag: p.Tag, Digests: p.Digests}
	reported.Build = p.Build.reported()
	for _, m := range p.Mounts {
		reported.Mounts = append(reported.Mounts, &skep.WritableMount{Source: m.Source, Target: m.Target})
	}
	return reported
}

// Predecessors brings the remembered containers up to date, and returns them.
func (r *Recorder) Predecessors(ctx context.Context, l *localengine.Listing, superseded []string) (reported []*skep.ComposePredecessor) {
	r.editingPredecessors.Lock() // a concurrent report must not store a list that lacks what the leader has said
	defer r.editingPredecessors.Unlock()
	var stored []Predecessor
	err := r.EditPredecessors(func(list *[]Predecessor) bool { stored = *list; return false })
	latest := latestContainers(l.OfCompose)
	current := nextPredecessors(stored, latest, superseded, l.At)
	r.readBuilds(ctx, current, l)
	r.readImages(ctx, current, latest)
	if err == nil && !reflect.DeepEqual(current, stored) {
		err = r.EditPredecessors(func(list *[]Predecessor) bool { *list = current; return true })
	}
	if err != nil {
		r.Log.DebugContext(ctx, "failed to remember the containers of Compose projects", slog.Any("error", err))
	}
	for _, p := range current {
		reported = append(reported, p.reported())
	}
	return reported
}

// latestContainers returns, for each Compose service, the newest container that has run.
func latestContainers(containers []container.Summary) map[composeService]container.Summary {
	latest := map[composeService]container.Summary{}
	for _, c := range containers {
		key := composeService{c.Labels[localengine.ComposeProjectLabel], c.Labels[localengine.ComposeServiceLabel]}
		if localengine.IsComposeService(c) && c.State != container.StateCreated && c.Created > latest[key].Created {
			latest[key] = c
		}
	}
	return latest
}

// nextPredecessors returns what follows from the stored predecessors and the latest containers, sorted by project and service.
func nextPredecessors(stored []Predecessor, latest map[composeService]container.Summary, superseded []string, now time.Time,
) (next []Predecessor) {
	known := map[composeService]Predecessor{}
	for _, p := range stored {
		if slices.Contains(superseded, p.Project+"_"+p.Service) {
			p.Tag, p.Digests = "", nil
		}
		known[composeService{p.Project, p.Service}] = p
	}
	for key, c := range latest {
		if c.Created > known[key].Created {
			known[key] = Predecessor{Project: key.project, Service: key.service, Created: c.Created, Mounts: composeMounts(c)}
		}
	}
	for key, p := range known {
		if _, exists := latest[key]; !exists && p.Removed == 0 {
			p.Removed = now.Unix()
		}
		if p.Removed == 0 || now.Sub(time.Unix(p.Removed, 0)) < predecessorLifetime {
			next = append(next, p)
		}
	}
	byName := func(a, b Predecessor) int {
		return cmp.Or(strings.Compare(a.Project, b.Project), strings.Compare(a.Service, b.Service))
	}
	// The containers that were removed first are the first to exceed the limit.
	lastSeen := func(p Predecessor) int64 { return cmp.Or(p.Removed, now.Unix()+1) }
	slices.SortFunc(next, func(a, b Predecessor) int { return cmp.Or(cmp.Compare(lastSeen(b), lastSeen(a)), byName(a, b)) })
	next = next[:min(len(next), maxPredecessors)]
	slices.SortFunc(next, byName)
	return next
}

func composeMounts(c container.Summary) (mounts []Mount) {
	for _, m := range hostfolders.WritableMounts(c.Mounts) {
		if !m.Anonymous {
			mounts = append(mounts, Mount{Source: m.Source, Target: m.Target})
		}
	}
	return mounts
}

// readImages fills in the images that are not known yet. Those that a busy engine leaves out are tried again for the
// next report.
func (r *Recorder) readImages(ctx context.Context, predecessors []Predecessor, latest map[composeService]container.Summary) {
	ctx, cancel := context.WithTimeout(ctx, localengine.DetailTimeout)
	defer cancel()
	for i, p := range predecessors {
		c := latest[composeService{p.Project, p.Service}]
		if p.ImageRead || c.Created != p.Created {
			continue
		}
		// A listing has the ID of the image instead of its tag once that has moved.
		inspected, err := r.Engine.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil || inspected.Container.Config == nil {
			continue
		}
		image, err := r.Engine.Docker(ctx).ImageInspect(ctx, c.ImageID)
		if err != nil && !errdefs.IsNotFound(err) {
			continue
		}
		p.ImageRead = true
		p.Tag, p.Digests = localengine.PulledDigests(inspected.Container.Config.Image, image.RepoDigests)
		predecessors[i] = p
	}
}
