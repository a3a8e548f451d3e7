package deployserver

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// This file has what follows from a rollback with data that has not ended in a working stack.

// aftermath is the state in which the previous rollback with data has left a stack.
type aftermath int

const (
	// settled means that the rollback has changed nothing, or that the stack has worked or was deployed since.
	settled aftermath = iota
	// halfExchanged means that the rollback has ended as INCOMPLETE: the services may have the earlier specs while some or
	// all of the data is still the newer data.
	halfExchanged
	// notRecovered means that the rollback, or an earlier attempt, has replaced data, and the stack has not worked since.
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

// continueAttempt copies to the new rollback b what the previous rollback's record knows about the data, unless the stack
// has recovered since. For example, the first attempt restored the database and failed, and the second restores the uploads.
// Each attempt keeps a copy of the data that it replaced, so the user needs the restore IDs of both attempts to get the
// newer data back.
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

// hasLeftDataInDoubt reports whether a node may have exchanged data for b without reporting the exchange. It is then unknown
// which revision matches the data.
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

// checkSpecsMatchData refuses a start or restart after a rollback with data has ended as INCOMPLETE. For example, the
// services have the specs of version 1, but the database is still that of version 2. Only a deploy or a rollback says which
// version is to run. Until the next one, every start is refused. After it, a start is refused if one of the given services
// is still stopped and has not been written since.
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
