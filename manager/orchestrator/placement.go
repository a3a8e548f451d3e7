package orchestrator

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/service/pin"
	"skep/model"
	"skep/store"
)

// placementIsValid reports whether a task of a replicated service may stay on n as far as placement
// is concerned. A node that meets the service's current constraints always qualifies. A task that
// predates those constraints also stays while its node meets its own or the previous spec's, so
// that the update moves it at the configured pace.
func placementIsValid(s *store.Snapshot, n *api.Node, t *api.Task) bool {
	own := t.GetSpec().GetPlacement()
	if !model.HasRuntime(n, model.RuntimeOf(t.GetSpec())) || !model.RunsOn(n.GetDescription().GetPlatform(), own.GetPlatforms()) {
		return false
	}
	if model.MeetsConstraints(n, own) {
		return true
	}
	svc, ok := s.Services.Get(t.GetServiceId())
	if !ok || slices.Equal(own.GetConstraints(), placementOf(svc.GetSpec()).GetConstraints()) {
		return false
	}
	meets := func(spec *api.ServiceSpec) bool { return model.MeetsConstraints(n, placementOf(spec)) }
	return meets(svc.GetSpec()) || (svc.GetPreviousSpec() != nil && meets(svc.GetPreviousSpec()))
}

// accepts reports whether n takes new tasks with this spec, capacity aside.
func accepts(n *api.Node, spec *api.TaskSpec) bool { return fit.Available(n) && model.Suits(n, spec) }

func placementOf(spec *api.ServiceSpec) *api.Placement { return spec.GetTask().GetPlacement() }

// constraintsChanged reports whether a service change can make placementIsValid false for a task.
func constraintsChanged(prev, cur *api.Service) bool {
	differ := func(a, b *api.ServiceSpec) bool {
		return a != nil && (b == nil || !slices.Equal(placementOf(a).GetConstraints(), placementOf(b).GetConstraints()))
	}
	return differ(prev.GetSpec(), cur.GetSpec()) || differ(prev.GetPreviousSpec(), cur.GetPreviousSpec())
}

// checkPlacement queues the slots whose tasks must leave their nodes after a constraint change.
func (p *planner) checkPlacement(service string) {
	for t := range p.s.TasksOf(service) {
		if wanted(t) && p.mustLeave(t) {
			p.out.Again(key{aspect: aspectSlot, id: service, slot: p.view.slotOf(t)})
		}
	}
}

// withLatestPlacement returns the spec with which a task of spec restarts while an update is paused.
// A task outlives placement changes that its node satisfies, so its own constraints may be obsolete.
// It then takes the placement of the last good spec.
func withLatestPlacement(svc *api.Service, spec *api.TaskSpec) *api.TaskSpec {
	good := svc.GetPreviousSpec().GetTask()
	if model.WasRollingBack(svc) {
		good = svc.GetSpec().GetTask()
	}
	moved := model.Shallow(spec)
	moved.Placement = good.GetPlacement()
	if model.SameTask(moved, good) && !model.SameTask(spec, svc.GetSpec().GetTask()) {
		return good
	}
	return withLatestPin(svc, spec)
}

// withLatestPin replaces a pin that neither spec of svc has any more, as after a move or a restore of its data.
func withLatestPin(svc *api.Service, spec *api.TaskSpec) *api.TaskSpec {
	own, previous := pin.Node(spec), pin.Node(svc.GetPreviousSpec().GetTask())
	if own == previous {
		return spec
	}
	return pin.Moved(spec, own, cmp.Or(pin.Node(svc.GetSpec().GetTask()), previous, own))
}
