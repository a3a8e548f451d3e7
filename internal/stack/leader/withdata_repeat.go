package leader

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// This file has what follows from a rollback with data that has not ended in a working stack.

// aftermath is what the previous rollback with data has left of a stack.
type aftermath int

const (
	// settled means that it has changed nothing, or that the stack has worked or was deployed since.
	settled aftermath = iota
	// halfExchanged means that it was given up between the specs and the data.
	halfExchanged
	// notRecovered means that it, or an attempt before it, has replaced data, and the stack has not worked since.
	notRecovered
)

func aftermathOf(s *store.Snapshot, earlier *skep.DataRollback) aftermath {
	newest := revision.Newest(revision.List(s, earlier.Stack))
	switch {
	case wasDeployedAfter(s, earlier):
		return settled
	case earlier.Outcome == skep.DataRollback_INCOMPLETE:
		return halfExchanged
	case newest.GetOutcome() == skep.StackRevision_SUCCEEDED:
		return settled
	case earlier.Outcome == skep.DataRollback_DEPLOYING, earlier.Repeats:
		return notRecovered
	}
	return settled // a first attempt, which was given up before it changed anything
}

// continueAttempt gives the new rollback b what the record that it replaces knows of the stack's data. That attempt may
// have replaced some of it, and the way back then leads through the copies of both.
func continueAttempt(s *store.Snapshot, b *skep.DataRollback) {
	earlier, exists := collection.DataRollbacks().Get(s, state.DataRollbackID(b.Stack))
	if !exists {
		return
	}
	left := aftermathOf(s, earlier)
	if left == settled {
		return
	}
	b.Repeats = true
	b.FollowsIncomplete = left == halfExchanged
	b.EarlierRestoreIds = restoresToUndo(s, earlier)
	if !hasLeftDataInDoubt(s, earlier) {
		b.FormerRevision = earlier.FormerRevision
	}
}

// restoresToUndo returns a restore of b, and of each attempt before it, that has replaced data. The oldest is first.
func restoresToUndo(s *store.Snapshot, b *skep.DataRollback) (ids []string) {
	for _, id := range b.EarlierRestoreIds {
		if canBeUndone(s, id) {
			ids = append(ids, id)
		}
	}
	for _, id := range b.RestoreIds {
		if canBeUndone(s, id) {
			return append(ids, id) // its undo includes the others
		}
	}
	return ids
}

// hasLeftDataInDoubt reports whether a node may have exchanged data for b without saying so. No revision is then known to
// go with the data.
func hasLeftDataInDoubt(s *store.Snapshot, b *skep.DataRollback) bool {
	return slices.ContainsFunc(b.RestoreIds, func(id string) bool {
		r, _ := collection.VolumeRestores().Get(s, state.VolumeRestoreID(id))
		return r.GetInDoubt()
	})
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
	if !wasDeployedAfter(s, b) {
		return model.Errorf(model.Precondition, "stack %.80q may have the specs of revision %d and the data of a later one, because its rollback "+
			"with data was given up: 'swarmctl stack wait %s' says how to go on", stack, b.Revision, escape.Argument(stack))
	}
	if slices.ContainsFunc(specs, wasLeftOut) {
		return model.Errorf(model.Precondition, "some services of stack %.80q may have the specs of revision %d and the data of a later one, "+
			"because its rollback with data was given up: deploy them with 'swarmctl up'", stack, b.Revision)
	}
	return nil
}
