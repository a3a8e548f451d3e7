package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/describe"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// checkPlatforms refuses a new image from a registry that lacks the platform on which its service has to run. The deploy
// would stop the service's tasks, and start none. A spec that lists no platforms is never refused, which lets a machine
// run an image through emulation.
func checkPlatforms(r *apply.Request, p *Prediction) {
	if p.After == nil || r.Options.Rollback {
		return
	}
	for _, c := range p.Plan.Changes {
		service := p.services[c.Name]
		if service == nil || c.Kind != store.KindService.String() {
			continue
		}
		old, _ := p.Before.Services.Named(c.Name)
		if fault := platformFault(p.Before, old, service.Spec, len(c.Unplaced) > 0); fault != "" {
			p.Plan.Problems = append(p.Plan.Problems, &skep.StackProblem{Kind: c.Kind, Name: c.Name, Message: fault})
		}
	}
}

// platformFault says why the image of spec cannot run, or returns "". old is nil for a new service.
func platformFault(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, hasUnplacedTasks bool) string {
	image, placement := spec.GetTask().GetContainer().GetImage(), spec.GetTask().GetPlacement()
	isDeployed := image == old.GetSpec().GetTask().GetContainer().GetImage()
	isIdle := spec.GetReplicated() != nil && spec.GetReplicated().Replicas == 0
	if isDeployed || isIdle || state.IsShipped(image) {
		return ""
	}
	isAllowed := func(n *api.Node) bool {
		return model.HasRuntime(n, model.RuntimeContainer) && model.MeetsConstraints(n, placement)
	}
	lacksPlatform := func(n *api.Node) bool {
		return isAllowed(n) && !model.RunsOn(n.GetDescription().GetPlatform(), placement.GetPlatforms())
	}
	allowed := slices.DeleteFunc(slices.Collect(s.Nodes.All()), func(n *api.Node) bool { return !isAllowed(n) })
	noNodeHasIt := len(allowed) > 0 && !slices.ContainsFunc(allowed, func(n *api.Node) bool { return !lacksPlatform(n) })
	if noNodeHasIt && state.IsProject(spec) { // as with Docker, a stack file may wait for a node that joins later
		return fmt.Sprintf("%s, and no machine that may run it has that platform; choose an image for %s or, if the machine "+
			"emulates the other platform, add 'platform: %s' to the service",
			onlyFor(spec), platformOf(allowed[0]), describe.Platform(placement.Platforms[0]))
	}
	present := lookup.NodesOf(s, old)
	i := slices.IndexFunc(present, lacksPlatform)
	switch {
	case i >= 0 && model.IsGlobal(spec):
		return fmt.Sprintf("%s, so it would no longer run on node %s; choose an image for %s too, or exclude that node with a constraint",
			onlyFor(spec), state.NodeName(present[i]), platformOf(present[i]))
	case i >= 0 && hasUnplacedTasks:
		return fmt.Sprintf("%s, and no other node can take its tasks from node %s; choose an image for %s",
			onlyFor(spec), state.NodeName(present[i]), platformOf(present[i]))
	}
	return ""
}

func onlyFor(spec *api.ServiceSpec) string {
	var names []string
	for _, platform := range spec.Task.Placement.Platforms {
		names = append(names, describe.Platform(platform))
	}
	tag, _, _ := strings.Cut(spec.Task.GetContainer().GetImage(), "@")
	return fmt.Sprintf("the new image of %.200s is only for %.200s", tag, strings.Join(names, " and "))
}

// platformOf returns the platform of a node as a registry names it.
func platformOf(n *api.Node) string {
	platform := n.GetDescription().GetPlatform()
	return describe.Platform(&api.Platform{Os: platform.GetOs(), Architecture: model.Architecture(platform.GetArchitecture())})
}
