package leader

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/stack/deploy"
	"skep/internal/stack/history"
	"skep/internal/stack/object"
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
				continue // a retry or a login must not replace the point of another deploy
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

// judgeLastChange returns what the earlier deploys say about the spec of v, as in a [deploy.Observed]. v may be nil.
func (r *run) judgeLastChange(s *store.Snapshot, v *api.Service) (restored, breaksSite bool) {
	if v == nil {
		return false, false
	}
	name := store.NameOf(v)
	for _, d := range slices.Backward(object.FileDeploysOf(s, r.record.Stack)) {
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

// keepRollbackTarget corrects the previous spec of a written service, which the control API has chosen by the tasks alone.
// The service's own rollback, and the undo of a later deploy, return to that spec. next may be nil.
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
