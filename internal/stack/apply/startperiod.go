package apply

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/stack/specdiff"
	"skep/internal/state"
	"skep/store"
)

// supplyStartPeriod gives a project's service that has no healthcheck a start period, which an engine applies to the
// check of the image, if there is one. No manager can see that check, whose own period may be longer, so a service
// that has been using it keeps it until the check kills a task. old is nil for a new service.
func (d *Deployment) supplyStartPeriod(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) {
	c := spec.GetTask().GetContainer()
	if !state.IsProject(spec) || d.hasFinalSpecs() || c == nil || c.Healthcheck != nil {
		return
	}
	if old == nil || needsStartPeriod(s, old, spec) {
		c.Healthcheck = &api.HealthConfig{StartPeriod: durationpb.New(compose.DefaultStartPeriod)}
	}
}

func needsStartPeriod(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) bool {
	killed := slices.ContainsFunc(slices.Collect(s.TasksOf(old.GetId())), state.Unhealthy)
	if killed && lookup.Convergence(s, old).State != skep.ServiceConvergence_CONVERGED {
		return true
	}
	hadOwnCheck := old.GetSpec().GetTask().GetContainer().GetHealthcheck() != nil
	return (killed || hadOwnCheck) && replacesTasks(s, old.GetSpec(), spec)
}

// replacesTasks is also true if old differs only by the start period that it has been given.
func replacesTasks(s *store.Snapshot, old, spec *api.ServiceSpec) bool {
	spec = proto.CloneOf(spec)
	spec.Task.ForceUpdate = old.GetTask().GetForceUpdate()
	return slices.ContainsFunc(specdiff.Services(s, old, spec), func(f *skep.FieldChange) bool {
		return specdiff.SectionOf(f.Path) == specdiff.SectionTask
	})
}
