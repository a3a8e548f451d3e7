package deployserver

import (
	"context"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// imageQueryTimeout limits the wait for a node that may have an image.
const imageQueryTimeout = 10 * time.Second

// checkBuildsExist refuses a rollback that would start a built image which no machine has. A backup of the swarm's state
// contains only the built images that were in use, so a recovered swarm lacks the images of earlier revisions.
func (l *Leader) checkBuildsExist(ctx context.Context, r *apply.Request) error {
	if !r.Options.Rollback {
		return nil
	}
	s := l.planner.Store.Read()
	var specs []*api.ServiceSpec
	var images []string
	for _, service := range r.Services {
		if startsOtherBuild(s, service) {
			specs = append(specs, service.Spec)
			images = append(images, imageOf(service.Spec.Task))
		}
	}
	if len(specs) == 0 {
		return nil
	}
	lost := l.cfg.LostImages(ctx, images)
	for _, spec := range specs {
		if slices.Contains(lost, imageOf(spec.Task)) && !l.anyEngineHasImage(ctx, s, spec) {
			return model.Errorf(model.Precondition, "no machine that can run service %s has its build of revision %d, so nothing was changed. "+
				"To return to that version, check out its sources and deploy them. For other revisions, see 'swarmctl stack history %s'",
				spec.Annotations.Name, r.Options.Record.Restores, escape.Argument(r.Options.Name))
		}
	}
	return nil
}

// startsOtherBuild reports whether a rollback starts a service with a shipped image that it does not have now.
func startsOtherBuild(s *store.Snapshot, service *skep.StackService) bool {
	if !runsAfterRollback(service) {
		return false
	}
	spec := service.Spec
	present, _ := s.Services.Named(spec.Annotations.Name)
	return state.UsesShippedImage(spec.Task) && imageOf(spec.Task) != imageOf(present.GetSpec().GetTask())
}

// runsAfterRollback is false for a service without replicas, and for the jobs and one-shot services, which a rollback does not run.
func runsAfterRollback(service *skep.StackService) bool {
	isIdle := service.Spec.GetReplicated() != nil && service.Spec.GetReplicated().Replicas == 0
	return !isIdle && !model.Job(service.Spec) && !service.AwaitedToComplete
}

// anyEngineHasImage asks the nodes that could run spec. An engine keeps the images that it has run.
func (l *Leader) anyEngineHasImage(ctx context.Context, s *store.Snapshot, spec *api.ServiceSpec) bool {
	if l.planner.Ask == nil {
		return false
	}
	name := spec.Annotations.Name
	query := &skep.NodeInspectMounts{Images: []*skep.ImageQuery{{Service: name, Image: imageOf(spec.Task)}}}
	request := &skep.ManagerMessage{Message: &skep.ManagerMessage_InspectMounts{InspectMounts: query}}
	return slices.ContainsFunc(nodesThatMayRun(s, spec), func(n *api.Node) bool {
		if !pair.ServesImages(n) { // it could run spec only because it has reported a copy
			return true
		}
		ctx, cancel := context.WithTimeout(ctx, imageQueryTimeout)
		defer cancel()
		reply, _ := l.planner.Ask(ctx, pair.MachineOf(s.Nodes.Get, n), request)
		return reply.GetMounts().GetImages()[name] != nil
	})
}

// nodesThatMayRun keeps a service with data on the nodes of its present tasks.
func nodesThatMayRun(s *store.Snapshot, spec *api.ServiceSpec) []*api.Node {
	nodes := apply.NodesFor(s, spec)
	present, exists := s.Services.Named(spec.Annotations.Name)
	if !exists || !claims.WritesLastingData(present, claims.FirstTask(present)) {
		return nodes
	}
	inUse := map[string]bool{}
	for t := range s.TasksOf(present.Id) {
		if lookup.Live(t) && t.NodeId != "" {
			inUse[t.NodeId] = true
		}
	}
	if len(inUse) == 0 {
		return nodes
	}
	return slices.DeleteFunc(nodes, func(n *api.Node) bool { return !inUse[n.Id] })
}
