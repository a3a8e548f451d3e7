package leader

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/state/revision"
	"skep/internal/text/escape"
	"skep/model"
	"skep/store"
)

// This file has what follows from a rollback with data that has not ended in a working stack.

// continueAttempt gives the new rollback b what the record that it replaces knows of the stack's data. That attempt may
// have replaced some of it, and the way back then leads through the copies of both.
func continueAttempt(s *store.Snapshot, b *skep.DataRollback) {
	earlier, exists := collection.DataRollbacks().Get(s, state.DataRollbackID(b.Stack))
	if !exists || wasDeployedAfter(s, earlier) {
		return
	}
	newest := revision.Newest(revision.List(s, b.Stack))
	switch earlier.Outcome {
	case skep.DataRollback_INCOMPLETE:
		b.FollowsIncomplete = true
	case skep.DataRollback_DEPLOYING:
		if newest.GetOutcome() == skep.StackRevision_SUCCEEDED {
			return
		}
	default:
		if !earlier.Repeats || newest.GetOutcome() == skep.StackRevision_SUCCEEDED {
			return
		}
	}
	b.Repeats = true
	b.FormerRevision = earlier.FormerRevision
	b.EarlierRestoreIds = slices.DeleteFunc(earlier.EarlierRestoreIds, func(id string) bool { return !canBeUndone(s, id) })
	if i := slices.IndexFunc(earlier.RestoreIds, func(id string) bool { return canBeUndone(s, id) }); i >= 0 {
		b.EarlierRestoreIds = append(b.EarlierRestoreIds, earlier.RestoreIds[i]) // its undo includes the others
	}
	for _, id := range earlier.RestoreIds {
		if r, _ := collection.VolumeRestores().Get(s, state.VolumeRestoreID(id)); r.GetInDoubt() {
			b.FormerRevision = 0
		}
	}
}

func canBeUndone(s *store.Snapshot, restoreID string) bool {
	r, _ := collection.VolumeRestores().Get(s, state.VolumeRestoreID(restoreID))
	return state.RestoreCanBeUndone(r)
}

// wasDeployedAfter reports whether the stack of an ended rollback has got another revision since.
func wasDeployedAfter(s *store.Snapshot, b *skep.DataRollback) bool {
	return revision.Newest(revision.List(s, b.Stack)).GetTime().AsTime().After(b.PhaseSince.AsTime())
}

// checkSpecsMatchData refuses to start some services of a stack whose rollback was given up between its specs and its
// data. Only a deploy or a rollback of a service says which version of it is to run.
func checkSpecsMatchData(s *store.Snapshot, stack string, specs []*api.ServiceSpec) error {
	b, _ := collection.DataRollbacks().Get(s, state.DataRollbackID(stack))
	if b.GetOutcome() != skep.DataRollback_INCOMPLETE {
		return nil
	}
	wasLeftOut := func(spec *api.ServiceSpec) bool {
		v, _ := s.Services.Named(spec.Annotations.Name)
		return state.StackStopped(v.GetSpec()) && !v.GetMeta().GetUpdatedAt().AsTime().After(b.PhaseSince.AsTime())
	}
	if wasDeployedAfter(s, b) && !slices.ContainsFunc(specs, wasLeftOut) {
		return nil
	}
	if wasDeployedAfter(s, b) {
		return model.Errorf(model.Precondition, "some services of stack %.80q may have the specs of revision %d and the data of a later one, "+
			"because its rollback with data was given up: deploy them with 'swarmctl up'", stack, b.Revision)
	}
	return model.Errorf(model.Precondition, "stack %.80q may have the specs of revision %d and the data of a later one, because its rollback "+
		"with data was given up: 'swarmctl stack wait %s' says how to go on", stack, b.Revision, escape.Argument(stack))
}
