package apply

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

// modeWarnings returns a warning if a service changes between the modes with and without --compose. old is nil
// for a new service.
func (r *Request) modeWarnings(old *api.Service, spec *api.ServiceSpec) []string {
	switch was, is := state.IsProject(old.GetSpec()), state.IsProject(spec); {
	case old == nil, was == is, is && r.Options.Rollback:
		return nil
	case r.Options.Rollback:
		return []string{"it returns to a spec from before --compose, in which a loopback port is open on all " +
			"addresses and network_mode has no effect"}
	case was:
		return []string{"last deployed with --compose; without it, the files mean something else"}
	}
	return []string{"last deployed without --compose; with it, the files mean something else"}
}

// keepsIsolation reports whether the request must be refused if it cannot isolate a network.
func (r *Request) keepsIsolation() bool {
	isProject := func(s *skep.StackService) bool { return state.IsProject(s.Spec) }
	return !r.Options.Rollback && slices.ContainsFunc(r.Services, isProject)
}
