package claims

import (
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/swarmname"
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

// overlaps reports whether two volumes or folders have files in common.
func overlaps(a, b string) bool {
	if !isBind(a) || !isBind(b) {
		return a == b
	}
	a, b = path.Clean(a), path.Clean(b)
	return Within(a, b) || Within(b, a)
}
