package cli

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/volumes/imagevolume"
	"skep/internal/volumes/unnamed"
)

// checkOlderLeader says what a leader of 0.4 or earlier does not do for a project, and refuses what it would lose.
func (a *app) checkOlderLeader(r *stackRequest, plan *skep.StackPlan) error {
	if plan.LossesChecked || !r.flags.compose {
		return nil
	}
	updates := false
	for _, c := range plan.Changes {
		if c.Action == skep.StackChange_REMOVE && slices.Contains(r.Inactive, c.Name) {
			return fmt.Errorf("the leader is an older manager, and would prune %s, whose profile is not selected; "+
				"select the profile, or leave out --prune\nNothing was changed", c.Name)
		}
		updates = updates || c.Action == skep.StackChange_UPDATE
	}
	if !updates {
		return nil
	}
	deployed, err := r.facts.specs()
	if err != nil {
		return err
	}
	for _, s := range r.Services {
		if err := checkImageVolumesStay(deployed[s.Spec.Annotations.Name], s.Spec); err != nil {
			return err
		}
	}
	a.warn("the leader is an older manager: it does not check what this deploy would lose, and runs no unchanged job again")
	return nil
}

// checkImageVolumesStay fails if an older leader would take an image volume from a service. deployed may be nil.
func checkImageVolumesStay(deployed, spec *api.ServiceSpec) error {
	name := spec.GetAnnotations().GetName()
	for _, m := range deployed.GetTask().GetContainer().GetMounts() {
		if imagevolume.Is(name, m) && imagevolume.Fits(spec, m.Target) {
			return fmt.Errorf("the leader is an older manager, and would start %s without its data in %.200s; "+
				"upgrade the managers, or %s\nNothing was changed", name, m.Target, unnamed.HowToMount(spec, m.Target))
		}
	}
	return nil
}
