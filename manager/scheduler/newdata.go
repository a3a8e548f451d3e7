package scheduler

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store/revision"
)

// markFirstStart marks a task that is being assigned if it has new data to set up, and another service waits until it is
// healthy. That cannot be told later, because the assignment claims the data.
func (p *planner) markFirstStart(t *api.Task) {
	if !state.InProject(t) || t.GetSpec().GetContainer().GetHealthcheck() == nil {
		return
	}
	if p.claims.HasNewData(p.s, t) && p.awaitedAsHealthy(t.GetServiceAnnotations()) {
		state.SetFirstStart(t)
	}
}

func (p *planner) awaitedAsHealthy(service *api.Annotations) bool {
	stack := service.GetLabels()[model.StackLabel]
	revisions := revision.List(p.s, stack)
	if len(revisions) == 0 {
		return false
	}
	content, _ := revision.Content(p.s, stack, revisions[len(revisions)-1]) // nil if it was not kept
	awaits := func(d *skep.StackDependency) bool {
		return d.Service == service.GetName() && d.Condition == "service_healthy"
	}
	return slices.ContainsFunc(content.GetServices(), func(s *skep.StackService) bool { return slices.ContainsFunc(s.DependsOn, awaits) })
}
