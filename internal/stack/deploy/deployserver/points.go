package deployserver

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/stack/deploy"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// keepReturnPoints adds to a transaction what undoes its changes to services.
func (r *run) keepReturnPoints(_ *store.Store, tx *store.Tx, changes []store.Change) error {
	for _, c := range changes {
		if c.Kind != store.KindService {
			continue
		}
		old, _ := c.Old.(*api.Service)
		next, _ := c.New.(*api.Service)
		name := store.NameOf(cmp.Or(next, old))
		earlier, _ := collection.ReturnPoints().Get(tx.Snapshot, state.ReturnPointID(r.record.Stack, name))
		if earlier != nil && !owns(r.record, earlier) {
			if !deploy.Touched(r.record)[name] {
				continue // a forced restart or new registry credentials must not replace the return point of another deploy
			}
			earlier = nil
		}
		before := history.Observe(tx.Snapshot, r.record.Stack, old, tx.Now())
		before.PreviousForbidden = old.GetPreviousSpec() != nil && r.checkRights(tx.Snapshot, old.PreviousSpec) != nil
		before.Restored, before.BreaksSite = r.judgeLastChange(tx.Snapshot, old)
		if err := keepRollbackTarget(tx, before, next); err != nil {
			return err
		}
		p := deploy.ReturnPoint(earlier, before, next.GetSpec())
		p.Stack, p.Service, p.DeployId = r.record.Stack, name, r.record.Id
		if err := collection.ReturnPoints().Put(tx, p); err != nil {
			return err
		}
	}
	return nil
}

// judgeLastChange examines the last deploy that wrote the present spec of v, which may be nil. The first result is true if
// the spec counts as working, because an undo has restored it or its version has served. The second is true if the spec may
// have broken a site that has not recovered.
func (r *run) judgeLastChange(s *store.Snapshot, v *api.Service) (restored, breaksSite bool) {
	if v == nil {
		return false, false
	}
	name := store.NameOf(v)
	for _, d := range slices.Backward(lookup.FileDeploysOf(s, r.record.Stack)) {
		switch {
		case d.Id == r.record.Id, !deploy.Touched(d)[name]:
			continue
		case !history.HasTasksOf(s, d.Stack, d.Revision, v):
			continue // d did not get to write it, or another client has changed it since
		case d.Undoes != "":
			return true, false
		case d.Served && !hasFailed(s, v):
			return true, false // its update may be unfinished, but only because an old task has stopped slowly
		}
		return false, slices.ContainsFunc(d.Sites, func(st *skep.AwaitedSite) bool {
			recovered := site.RecoveredFrom(s, d, st.Service, st.Host)
			return !recovered && !keepsImageDespite(s, v, st) && r.MayHaveBroken(d, name, st)
		})
	}
	return false, false
}

// keepRollbackTarget corrects the PreviousSpec of a written service, to which 'service rollback' and the undo of a later
// deploy go back. The control API chooses that spec from the states of the tasks, and so does not know that a spec has
// broken a site or was restored by an undo. next may be nil.
func keepRollbackTarget(tx *store.Tx, before deploy.Observed, next *api.Service) error {
	old := before.Service
	if next == nil || old.GetPreviousSpec() == nil {
		return nil
	}
	next = model.Shallow(next)
	switch {
	case before.Restored && before.Unproven:
		next.PreviousSpec, next.PreviousSpecVersion = old.Spec, old.SpecVersion
	case before.BreaksSite && !before.Unproven && !before.PreviousForbidden:
		next.PreviousSpec, next.PreviousSpecVersion = old.PreviousSpec, old.PreviousSpecVersion
	default:
		return nil
	}
	return tx.Update(next)
}
