package guard

import (
	"strings"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/store"
)

// checkWeights refuses a share of the CPUs or the disks that is above the default, because it is taken from other stacks.
// A weight that an admin has given to the service can stay, and can return in an undo. old is nil for a new service.
func checkWeights(c *rights.Caller, s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) error {
	copied, _ := s.Services.Named(spec.GetAnnotations().GetLabels()[state.OneOffLabel])
	namesItself := store.NameOf(copied) == spec.GetAnnotations().GetName() // s already has the new service
	if old == nil && copied != nil && !namesItself && c.Deploys(rights.SubjectOf(copied).Stack) {
		old = copied
	}
	raised := state.LimitsOf(spec.GetTask()).RaisedWeights(state.LimitsOf(old.GetSpec().GetTask()), state.LimitsOf(old.GetPreviousSpec().GetTask()))
	if len(raised) == 0 {
		return nil
	}
	return c.Admit(rights.Admins, "raising "+strings.Join(raised, " or ")+" above the default")
}
