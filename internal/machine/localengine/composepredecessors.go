package localengine

import (
	"cmp"
	"context"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
)

const (
	maxPredecessors = 200
	// predecessorLifetime is how long a removed container is remembered.
	predecessorLifetime = 30 * 24 * time.Hour
)

// ComposePredecessor is the latest container of a Compose service. The node remembers it, because "docker compose down"
// removes it before the first deploy, which has to start with the same image and the same data.
type ComposePredecessor struct {
	Project string         `json:"project"`
	Service string         `json:"service"`
	Created int64          `json:"created"`
	Mounts  []ComposeMount `json:"mounts,omitempty"`
	// ImageRead is set once the engine has told Tag and Digests. They are cleared when the image is superseded.
	ImageRead bool         `json:"image_read,omitempty"`
	Tag       string       `json:"tag,omitempty"`
	Digests   []string     `json:"digests,omitempty"`
	Build     ComposeBuild `json:"build,omitzero"`
	// Removed is the Unix time at which the node first missed the container.
	Removed int64 `json:"removed,omitempty"`
}

// ComposeMount is a named volume or a folder to which a container can write.
type ComposeMount struct {
	Source string `json:"source"`
	Target string `json:"target"`
}

// composeService identifies a service of a Compose project.
type composeService struct{ project, service string }

func (p ComposePredecessor) reported() *skep.ComposePredecessor {
	reported := &skep.ComposePredecessor{Project: p.Project, Service: p.Service, Tag: p.Tag, Digests: p.Digests}
	reported.Build = p.Build.reported()
	for _, m := range p.Mounts {
		reported.Mounts = append(reported.Mounts, &skep.WritableMount{Source: m.Source, Target: m.Target})
	}
	return reported
}

// composePredecessors brings the remembered containers up to date, and returns them.
func (d *Disk) composePredecessors(ctx context.Context, l *listing, superseded []string) (reported []*skep.ComposePredecessor) {
	d.editingPredecessors.Lock() // a concurrent report must not store a list that lacks what the leader has said
	defer d.editingPredecessors.Unlock()
	var stored []ComposePredecessor
	err := d.EditPredecessors(func(list *[]ComposePredecessor) bool { stored = *list; return false })
	latest := latestContainers(l.ofCompose)
	current := nextPredecessors(stored, latest, superseded, l.at)
	d.readBuilds(ctx, current, l)
	d.readImages(ctx, current, latest)
	if err == nil && !reflect.DeepEqual(current, stored) {
		err = d.EditPredecessors(func(list *[]ComposePredecessor) bool { *list = current; return true })
	}
	if err != nil {
		d.Log.DebugContext(ctx, "failed to remember the containers of Compose projects", slog.Any("error", err))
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
		key := composeService{c.Labels[composeProjectLabel], c.Labels[composeServiceLabel]}
		if isComposeService(c) && c.State != container.StateCreated && c.Created > latest[key].Created {
			latest[key] = c
		}
	}
	return latest
}

// nextPredecessors returns what follows from the stored predecessors and the latest containers, sorted by project and service.
func nextPredecessors(stored []ComposePredecessor, latest map[composeService]container.Summary, superseded []string, now time.Time,
) (next []ComposePredecessor) {
	known := map[composeService]ComposePredecessor{}
	for _, p := range stored {
		if slices.Contains(superseded, p.Project+"_"+p.Service) {
			p.Tag, p.Digests = "", nil
		}
		known[composeService{p.Project, p.Service}] = p
	}
	for key, c := range latest {
		if c.Created > known[key].Created {
			known[key] = ComposePredecessor{Project: key.project, Service: key.service, Created: c.Created, Mounts: composeMounts(c)}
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
	byName := func(a, b ComposePredecessor) int {
		return cmp.Or(strings.Compare(a.Project, b.Project), strings.Compare(a.Service, b.Service))
	}
	// The containers that were removed first are the first to exceed the limit.
	lastSeen := func(p ComposePredecessor) int64 { return cmp.Or(p.Removed, now.Unix()+1) }
	slices.SortFunc(next, func(a, b ComposePredecessor) int { return cmp.Or(cmp.Compare(lastSeen(b), lastSeen(a)), byName(a, b)) })
	next = next[:min(len(next), maxPredecessors)]
	slices.SortFunc(next, byName)
	return next
}

func composeMounts(c container.Summary) (mounts []ComposeMount) {
	for _, m := range writableMounts(c.Mounts) {
		if !m.Anonymous {
			mounts = append(mounts, ComposeMount{Source: m.Source, Target: m.Target})
		}
	}
	return mounts
}

// readImages fills in the images that are not known yet. Those that a busy engine leaves out are tried again for the
// next report.
func (d *Disk) readImages(ctx context.Context, predecessors []ComposePredecessor, latest map[composeService]container.Summary) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	for i, p := range predecessors {
		c := latest[composeService{p.Project, p.Service}]
		if p.ImageRead || c.Created != p.Created {
			continue
		}
		// A listing has the ID of the image instead of its tag once that has moved.
		inspected, err := d.Engine.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil || inspected.Container.Config == nil {
			continue
		}
		image, err := d.Engine.Docker(ctx).ImageInspect(ctx, c.ImageID)
		if err != nil && !errdefs.IsNotFound(err) {
			continue
		}
		p.ImageRead = true
		p.Tag, p.Digests = pulledDigests(inspected.Container.Config.Image, image.RepoDigests)
		predecessors[i] = p
	}
}

// pulledDigests returns the usual form of the tag that image names, and the digests of its repository. Both are empty if
// image has a digest itself, or was not pulled from that repository.
func pulledDigests(image string, repoDigests []string) (tag string, digests []string) {
	name, err := reference.ParseNormalizedNamed(image)
	if _, isPinned := name.(reference.Digested); err != nil || isPinned {
		return "", nil
	}
	for _, text := range repoDigests {
		pulled, err := reference.ParseNormalizedNamed(text)
		if digested, ok := pulled.(reference.Digested); err == nil && ok && pulled.Name() == name.Name() {
			tag, digests = reference.FamiliarString(reference.TagNameOnly(name)), append(digests, digested.Digest().String())
		}
	}
	return tag, digests
}
