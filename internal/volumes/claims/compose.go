package claims

import (
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/swarmname"
	"skep/model"
	"skep/store"
)

// OutsideSuffix ends the name of the Compose project in which docs/recipes.md keeps the services that a swarm cannot run.
const OutsideSuffix = "-outside"

// ComesFrom reports whether a Compose project is where svc has run before. Earlier releases could not run a service with
// host settings, and advised a second project for it.
func ComesFrom(svc *api.Service, project string) bool {
	stack := StackOf(svc)
	return stack != "" && (project == stack || project == stack+OutsideSuffix && state.HasHostSettings(svc.GetSpec().GetTask()))
}

// ComposeWriter is a container in which Docker Compose runs a service of the swarm a second time, on the same data.
type ComposeWriter struct {
	Container *skep.ComposeContainer
	// Data is the name of the volume, or the path of the task's bind mount.
	Data string
	Node *api.Node
}

// ComposeWriters returns the containers on n that write to the data which t has, or would have, there. Only the same
// service of the same project counts, because others may share a folder, such as a media library.
func (x *Index) ComposeWriters(s *store.Snapshot, n *api.Node, t *api.Task) []ComposeWriter {
	if !x.Reports(n) {
		return nil
	}
	svc, _ := s.Services.Get(t.GetServiceId())
	var writers []ComposeWriter
	for _, c := range x.Inventory(n.GetId()).GetReport().GetComposeContainers() {
		if !ComesFrom(svc, c.Project) || store.NameOf(svc) != swarmname.OfService(StackOf(svc), c.Service) {
			continue
		}
		for _, source := range writtenSources(s, t) {
			data := Mount{Source: source}.NameOn(n)
			if slices.ContainsFunc(c.Mounts, func(m *skep.WritableMount) bool { return overlaps(data, m.Source) }) {
				writers = append(writers, ComposeWriter{Container: c, Data: data, Node: n})
				break
			}
		}
	}
	return writers
}

// ComposePredecessors returns what the nodes remember of the containers of a Compose project. A node that is down may
// not have heard that an image is superseded, so its images are left out once the project has had data in the swarm.
func (x *Index) ComposePredecessors(s *store.Snapshot, project string) (found []*skep.ComposePredecessor) {
	hasHadData := slices.ContainsFunc(x.all(), func(c *skep.VolumeClaim) bool { return strings.HasPrefix(c.Service, project+"_") })
	for n := range s.Nodes.All() {
		for _, p := range x.Inventory(n.GetId()).GetReport().GetComposePredecessors() {
			switch {
			case p.Project != project:
			case hasHadData && model.NodeLost(n):
				found = append(found, &skep.ComposePredecessor{Project: p.Project, Service: p.Service, Mounts: p.Mounts})
			default:
				found = append(found, p)
			}
		}
	}
	return found
}

// supersededOn returns the predecessors on n whose stack has gone on to another image, each as "PROJECT_SERVICE". The
// node has to remember that: after "stack rm", the old image must not return to data that a newer one has written.
func (x *Index) supersededOn(s *store.Snapshot, n *api.Node) (names []string) {
	predecessors := x.Inventory(n.GetId()).GetReport().GetComposePredecessors()
	if len(predecessors) == 0 {
		return nil
	}
	byStack := map[string][]*api.Service{}
	for svc := range s.Services.All() {
		byStack[StackOf(svc)] = append(byStack[StackOf(svc)], svc)
	}
	for _, p := range predecessors {
		if slices.ContainsFunc(byStack[p.Project], func(svc *api.Service) bool { return supersedes(svc, p) }) {
			names = append(names, p.Project+"_"+p.Service)
		}
	}
	return names
}

// supersedes reports whether a service of the stack of p has its name or its tag, and another image.
func supersedes(svc *api.Service, p *skep.ComposePredecessor) bool {
	if _, onlyPulls := svc.GetSpec().GetAnnotations().GetLabels()[state.HeldLabel]; onlyPulls || len(p.Digests) == 0 {
		return false
	}
	tag, digest, _ := strings.Cut(svc.GetSpec().GetTask().GetContainer().GetImage(), "@")
	isRelated := store.NameOf(svc) == swarmname.OfService(p.Project, p.Service) || tag == p.Tag
	return isRelated && !slices.Contains(p.Digests, digest)
}

// overlaps reports whether two volumes or folders have files in common.
func overlaps(a, b string) bool {
	if !isBind(a) || !isBind(b) {
		return a == b
	}
	a, b = path.Clean(a), path.Clean(b)
	return Within(a, b) || Within(b, a)
}
