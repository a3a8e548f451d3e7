package imagechoice

import (
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/state"
)

// Mode is what the command asks for.
type Mode int

const (
	// Keep is 'up'.
	Keep Mode = iota
	// KeepDespitePolicy is 'up --pull missing', which overrides "pull_policy: always".
	KeepDespitePolicy
	// PullNever is 'up --pull never'.
	PullNever
	// PullAlways is 'up --pull always'.
	PullAlways
	// Newest is 'stack deploy'.
	Newest
	// NewestIfChanged is 'stack deploy --resolve-image changed'.
	NewestIfChanged
	// Unresolved is 'stack deploy --resolve-image never'.
	Unresolved
)

// Facts is everything that decides the images of one deploy.
type Facts struct {
	Stack string
	Mode  Mode
	// Idle is set if the services get no tasks of their own, and are deployed only for one-off tasks.
	Idle bool
	// Services are those that the deploy writes and does not build.
	Services []Service
	// Deployed has the specs that the services of the stack have now, by name.
	Deployed map[string]*api.ServiceSpec
	// Lookups has the registries' answers to [Facts.Questions], by image.
	Lookups map[string]Lookup
	// Predecessors has the images that the project has run under Compose. It is needed if [Facts.NeedsHistory] says so.
	Predecessors []*skep.ComposePredecessor
}

// Service is a service as its files declare it.
type Service struct {
	// Spec has the image in its usual form, such as "postgres:latest" for "docker.io/library/postgres".
	Spec *api.ServiceSpec
	// KeepsImage and PullsImage are those of compose.Service.
	KeepsImage, PullsImage bool
	// Named is set if the command names the service.
	Named bool
	// Buildable is set if the project has a build for the image.
	Buildable bool
}

// Lookup is the answer of a registry.
type Lookup struct {
	// Image has the tag and the digest. It is empty if the lookup has failed.
	Image     string
	Platforms []*api.Platform
	// Denied is set if the failure is the answer of the registry.
	Denied bool
}

// situation is the facts as they concern one service.
type situation struct {
	*Facts
	Service
	name string
	// tag is the image in the files, which may have a digest.
	tag string
	// deployed is nil for a new service.
	deployed *api.ServiceSpec
}

func (f *Facts) situations() []situation {
	var all []situation
	for _, s := range f.Services {
		name := s.Spec.GetAnnotations().GetName()
		all = append(all, situation{Facts: f, Service: s, name: name, tag: imageOf(s.Spec), deployed: f.Deployed[name]})
	}
	return all
}

// looksUpTag reports whether the command asks the registry for the tag, even if only to say that it has moved.
func (s situation) looksUpTag() bool {
	switch {
	case s.isKeptByPolicy(), s.Mode == Unresolved, s.Mode == PullNever:
		return false
	case s.Mode == NewestIfChanged:
		return !SameImageInFiles(s.deployed, s.Spec)
	}
	return true
}

// isKeptByPolicy reports whether the pull_policy keeps the deployed image.
func (s situation) isKeptByPolicy() bool {
	isOverridden := s.Mode == PullAlways && s.Named
	return s.KeepsImage && SameImageInFiles(s.deployed, s.Spec) && !s.Idle && !isOverridden
}

// keepsTags reports whether the service may get the image that its tag already has in the stack.
func (s situation) keepsTags() bool {
	return s.Mode == KeepDespitePolicy || s.Mode == Keep && !s.PullsImage
}

// sharesPulledTag reports whether a service with the same tag has "pull_policy: always".
func (s situation) sharesPulledTag() bool {
	return slices.ContainsFunc(s.Services, func(other Service) bool { return other.PullsImage && SameImageInFiles(other.Spec, s.Spec) })
}

// hasTag reports whether a deployed spec, which may be nil, has the tag of the service, or an image built for it.
func (s situation) hasTag(deployed *api.ServiceSpec) bool {
	image := imageOf(deployed)
	wasBuilt := state.IsShipped(image) && SameImageInFiles(deployed, s.Spec)
	return wasBuilt || image == s.tag || digestFor(deployed, s.tag) != ""
}

// holder returns the first deployed service with replicas that has the tag, or nil.
func (s situation) holder() *api.ServiceSpec {
	for _, name := range slices.Sorted(maps.Keys(s.Deployed)) {
		other := s.Deployed[name]
		isIdle := other.GetReplicated() != nil && other.GetReplicated().GetReplicas() == 0
		if s.hasTag(other) && !isIdle && !s.mayHaveRunOtherImageThan(other) {
			return other
		}
	}
	return nil
}

func imageOf(spec *api.ServiceSpec) string { return spec.GetTask().GetContainer().GetImage() }

// digestFor returns the digest to which a spec pins a tag, or "".
func digestFor(spec *api.ServiceSpec, tag string) string {
	if name, digest, _ := strings.Cut(imageOf(spec), "@"); name == tag || imageOf(spec) == tag {
		return digest
	}
	return ""
}

// SameImageInFiles reports whether the files of two services have the same image. The first may be nil.
func SameImageInFiles(a, b *api.ServiceSpec) bool {
	label := func(spec *api.ServiceSpec) string { return spec.GetAnnotations().GetLabels()[compose.ImageLabel] }
	return a.GetTask().GetContainer() != nil && label(a) == label(b)
}
