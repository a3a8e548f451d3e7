package diskspacenode

import (
	"cmp"
	"slices"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/project/reservednames"
)

// This file decides why a prune keeps an image.

// maxKeptImages limits the size of a reply.
const maxKeptImages = 1000

// imageDemand is what the containers of an engine and the specs of the swarm need.
type imageDemand struct {
	// running holds the IDs of the images of running containers, and stopped the names of the others by those IDs.
	running map[string]bool
	stopped map[string][]string
	// names holds the images as the specs name them, and identities the result of identity for each.
	names      []string
	identities map[string]bool
}

func (s stock) demand(needed []string) imageDemand {
	d := imageDemand{running: map[string]bool{}, stopped: map[string][]string{}, names: needed, identities: map[string]bool{}}
	for _, c := range s.containers {
		if c.State == container.StateExited || c.State == container.StateDead {
			d.stopped[c.ImageID] = append(d.stopped[c.ImageID], localengine.NameOf(c))
		} else {
			d.running[c.ImageID] = true
		}
	}
	for _, name := range needed {
		d.identities[identity(name)] = true
	}
	return d
}

func (d imageDemand) swarmNeeds(i image.Summary) bool {
	byName := slices.ContainsFunc(localengine.NamesOf(i), func(name string) bool { return d.identities[identity(name)] })
	byShortID := slices.ContainsFunc(d.names, func(name string) bool { return abbreviates(name, i.ID) })
	return d.identities[i.ID] || byName || byShortID
}

// withoutParents returns the images on which no other image is built. Removing a parent would free nothing.
func (s stock) withoutParents() []image.Summary {
	parents := map[string]bool{}
	for _, i := range s.images {
		parents[i.ParentID] = true
	}
	return slices.DeleteFunc(slices.Clone(s.images), func(i image.Summary) bool { return parents[i.ID] })
}

func (s stock) reasonToKeep(i image.Summary, d imageDemand, now time.Time) (_ skep.UnprunedImage_Reason, keep bool) {
	firstUse, usedByTask := s.used[i.ID]
	switch {
	case d.running[i.ID]:
		return skep.UnprunedImage_RUNNING_CONTAINER, true
	case d.swarmNeeds(i) && !s.fromRegistry(i):
		return skep.UnprunedImage_NEEDED_LOCAL, true
	case d.swarmNeeds(i):
		return skep.UnprunedImage_NEEDED, true
	case len(d.stopped[i.ID]) > 0: // after the swarm's needs, because removing the containers would not free a needed image
		return skep.UnprunedImage_STOPPED_CONTAINER, true
	case !usedByTask, !s.fromRegistry(i):
		return skep.UnprunedImage_UNMANAGED, true
	case now.Sub(firstUse) < minImageAge:
		return skep.UnprunedImage_RECENT, true
	}
	return skep.UnprunedImage_REASON_UNSPECIFIED, false
}

// kept returns the images that a prune keeps, largest first.
func (s stock) kept(needed []string, now time.Time) []*skep.UnprunedImage {
	demand := s.demand(needed)
	var kept []*skep.UnprunedImage
	for _, i := range s.withoutParents() {
		holdsNoSpace := slices.Contains(i.RepoTags, reservednames.ImageName)
		if reason, keep := s.reasonToKeep(i, demand, now); keep && !holdsNoSpace {
			kept = append(kept, &skep.UnprunedImage{
				Id: i.ID, Name: s.nameOf(i), SizeBytes: uint64(max(i.Size, 0)), Reason: reason,
				StoppedContainers: slices.Sorted(slices.Values(demand.stopped[i.ID])),
			})
		}
	}
	slices.SortFunc(kept, func(a, b *skep.UnprunedImage) int {
		return cmp.Or(cmp.Compare(b.SizeBytes, a.SizeBytes), cmp.Compare(a.Id, b.Id))
	})
	return kept[:min(len(kept), maxKeptImages)]
}

// fromRegistry reports whether an image is known to be in each repository that names it. Any other name
// was given on this machine, and could not be pulled again.
func (s stock) fromRegistry(i image.Summary) bool {
	var named, sources []string
	for _, name := range localengine.NamesOf(i) {
		parsed, err := reference.ParseNormalizedNamed(name)
		if err != nil {
			return false
		}
		if s.containerdStore {
			named = append(named, localengine.WithoutPort(parsed))
			continue
		}
		named = append(named, parsed.Name())
		if _, hasDigest := parsed.(reference.Digested); hasDigest {
			sources = append(sources, parsed.Name())
		}
	}
	if s.containerdStore { // there, an image has no name once its tag has moved on
		sources = s.pullSources[i.ID]
	}
	isLocal := func(repository string) bool { return !slices.Contains(sources, repository) }
	return len(sources) > 0 && !slices.ContainsFunc(named, isLocal)
}
