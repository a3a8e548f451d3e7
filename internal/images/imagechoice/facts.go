package imagechoice

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/state"
	"skep/model"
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

// IsUp reports whether the mode is one of 'up', rather than of 'stack deploy'.
func (m Mode) IsUp() bool {
	return slices.Contains([]Mode{Keep, KeepDespitePolicy, PullNever, PullAlways}, m)
}

// Policy is the pull_policy of a service.
type Policy int

// The policies. The zero value is that of a service without one.
const (
	Always Policy = iota + 1
	Missing
	Never
)

func (p Policy) keeps() bool { return p == Missing || p == Never }

// Facts is everything that decides the images of one deploy.
type Facts struct {
	Stack string
	Mode  Mode
	// Idle is set if the services get no tasks of their own, and are deployed only for one-off tasks.
	Idle bool
	// Services are those that the deploy writes and does not build.
	Services []Service
	// Declared names all services of the files, also those that the deploy leaves out.
	Declared []string
	// OneShots names the services whose completion another one awaits in the files.
	OneShots []string
	// Deployed has the specs that the services of the stack have now, by name.
	Deployed map[string]*api.ServiceSpec
	// Lookups has the registries' answers to [Facts.Questions], by image.
	Lookups map[string]Lookup
	// Unchanged has the answers to [Facts.Comparisons]: the platforms for which both digests have the same image.
	Unchanged map[Comparison][]string
	// History is the answer to [Facts.HistoryRequest], if there is one. Nodes are those of the swarm, and needed with either.
	History *skep.GetImageHistoryResponse
	Nodes   []*api.Node
}

// Service is a service as its files declare it.
type Service struct {
	// Spec has the image in its usual form, such as "postgres:latest" for "docker.io/library/postgres".
	Spec   *api.ServiceSpec
	Policy Policy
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
	// Missing is set if that answer is "not found" or "denied".
	Missing bool
}

// situation is the facts as they concern one service.
type situation struct {
	*Facts
	Service
	name string
	// tag is the image in the files, which may have a digest.
	tag string
	// data names the volumes and folders to which the service writes.
	data []string
	// deployed is nil for a new service.
	deployed *api.ServiceSpec
}

func (f *Facts) situations() []situation {
	var all []situation
	for _, s := range f.Services {
		name := s.Spec.GetAnnotations().GetName()
		all = append(all, situation{Facts: f, Service: s, name: name, tag: imageOf(s.Spec), data: dataOf(s.Spec), deployed: f.Deployed[name]})
	}
	return all
}

// dataOf returns the volumes and folders to which the first replica of a service writes.
func dataOf(spec *api.ServiceSpec) (sources []string) {
	svc := &api.Service{Spec: spec}
	for _, m := range claims.LastingWrites(svc, claims.FirstTask(svc)) {
		sources = append(sources, path.Clean(m.Source))
	}
	return sources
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
	return s.Policy.keeps() && SameImageInFiles(s.deployed, s.Spec) && !s.Idle && !isOverridden
}

// sharesPulledTag reports whether a service with the same tag has "pull_policy: always".
func (s situation) sharesPulledTag() bool {
	return slices.ContainsFunc(s.Services, func(other Service) bool { return other.Policy == Always && SameImageInFiles(other.Spec, s.Spec) })
}

// runsBareTag reports whether the service is deployed with its tag, and without a digest.
func (s situation) runsBareTag() bool { return imageOf(s.deployed) == s.tag }

// holder returns the first deployed service with replicas that has pinned the tag, or else the first such job, or nil.
// Among those services, one with a rejected image comes last: it may be a one-shot service that has outlasted a rollback.
func (s situation) holder() *api.ServiceSpec {
	var rejected, job *api.ServiceSpec
	for _, name := range slices.Sorted(maps.Keys(s.Deployed)) {
		other := s.Deployed[name]
		isIdle := other.GetReplicated() != nil && other.GetReplicated().GetReplicas() == 0
		if !hasTag(other, s.tag, s.Spec) || imageOf(other) == s.tag || isIdle {
			continue
		}
		switch {
		case model.Job(other):
			job = cmp.Or(job, other)
		case s.hasRejectedImage(other):
			rejected = cmp.Or(rejected, other)
		default:
			return other
		}
	}
	return cmp.Or(rejected, job)
}

func (s situation) hasRejectedImage(spec *api.ServiceSpec) bool {
	return s.IsRejected(digestFor(spec, s.tag))
}

// imageOfNextRun returns the holder's image for a one-shot service that a rollback has left with a rejected one, or else "".
func (s situation) imageOfNextRun() string {
	if !slices.Contains(s.OneShots, s.name) || !s.hasRejectedImage(s.deployed) {
		return ""
	}
	for name, other := range s.Deployed {
		isServer := !model.Job(other) && !slices.Contains(s.OneShots, name)
		if isServer && imageOf(other) == imageOf(s.deployed) { // it was spared, or the user has asked for that image
			return ""
		}
	}
	if holder := s.holder(); !s.hasRejectedImage(holder) {
		return imageOf(holder)
	}
	return ""
}

// IsRejected reports whether the image with a digest has failed in the stack, or was rolled back.
func (f *Facts) IsRejected(digest string) bool {
	return slices.ContainsFunc(f.History.GetRejected(), func(r *skep.RejectedImage) bool { return r.Digest == digest })
}

// hasTag reports whether a deployed spec, which may be nil, has the tag of a declared one, or an image built for that.
func hasTag(deployed *api.ServiceSpec, tag string, declared *api.ServiceSpec) bool {
	image := imageOf(deployed)
	wasBuilt := state.IsShipped(image) && SameImageInFiles(deployed, declared)
	return wasBuilt || image == tag || digestFor(deployed, tag) != ""
}

func imageOf(spec *api.ServiceSpec) string { return spec.GetTask().GetContainer().GetImage() }

// digestFor returns the digest to which a spec pins a tag, or "".
func digestFor(spec *api.ServiceSpec, tag string) string {
	if name, digest, _ := strings.Cut(imageOf(spec), "@"); name == tag || imageOf(spec) == tag {
		return digest
	}
	return ""
}

// SameTag reports whether two names of images select the same tag.
func SameTag(a, b string) bool {
	x, err := reference.ParseDockerRef(a)
	if err != nil {
		return false
	}
	y, err := reference.ParseDockerRef(b)
	if err != nil {
		return false
	}
	return x.String() == y.String()
}

// SameImageInFiles reports whether the files of two services have the same image. The first may be nil.
func SameImageInFiles(a, b *api.ServiceSpec) bool {
	label := func(spec *api.ServiceSpec) string { return spec.GetAnnotations().GetLabels()[compose.ImageLabel] }
	return a.GetTask().GetContainer() != nil && label(a) == label(b)
}
