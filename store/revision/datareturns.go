package revision

import (
	"cmp"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// DataReturns is the times at which the data of a stack was replaced with an earlier state, oldest first.
type DataReturns []*skep.DataReturn

// Discards reports whether a backup from some time has writes that were set aside since. It follows the present data
// back through the returns, so one that was taken back discards only the backups of the data that it had restored.
func (returns DataReturns) Discards(saved time.Time) bool {
	var followed *skep.DataReturn
	for _, r := range slices.Backward(returns) {
		wasSetAside := followed != nil && r.At.AsTime().After(followed.To.AsTime())
		if wasSetAside {
			continue
		}
		if !saved.Before(r.At.AsTime()) {
			return false
		}
		if saved.After(r.To.AsTime()) {
			return true
		}
		followed = r
	}
	return false
}

// DataReturnsOf returns those that the history of a stack has stored, and those that the records of its restores and of
// its latest rollback with data show. These records also cover what a leader of release 0.11.0 has done.
func DataReturnsOf(s *store.Snapshot, stack string) DataReturns {
	history, _ := collection.StackHistories().Get(s, state.StackHistoryID(stack))
	byID := map[string]*skep.DataReturn{}
	for _, r := range history.GetDataReturns() {
		byID[r.Id] = r
	}
	for _, r := range collection.VolumeRestores().All(s) {
		if shown := returnOfRestore(r); shown != nil && r.Stack == stack {
			byID[r.Id] = shown
		}
	}
	b, _ := collection.DataRollbacks().Get(s, state.DataRollbackID(stack))
	hasKnownRestore := slices.ContainsFunc(b.GetRestoreIds(), func(id string) bool { return byID[id] != nil })
	if b.GetOutcome() == skep.DataRollback_DEPLOYING && !hasKnownRestore {
		byID[b.Id] = &skep.DataReturn{Id: b.Id, To: b.Backup.GetTime(), At: b.PhaseSince}
	}
	var returns DataReturns
	for _, r := range byID {
		returns = append(returns, r)
	}
	slices.SortFunc(returns, func(a, b *skep.DataReturn) int {
		return cmp.Or(a.At.AsTime().Compare(b.At.AsTime()), cmp.Compare(a.Id, b.Id))
	})
	return returns
}

// returnOfRestore returns nil unless r may have replaced data. The snapshots of an undo have the time at which the
// restore that it takes back began.
func returnOfRestore(r *skep.VolumeRestore) *skep.DataReturn {
	mayHaveExchanged := r.Restored || r.InDoubt
	if !mayHaveExchanged || r.Beside {
		return nil
	}
	var shown *skep.DataReturn
	for _, d := range r.Data {
		to := cmp.Or(d.Snapshot.GetMark().GetOrder(), d.Snapshot.GetTime())
		if to.AsTime().After(shown.GetTo().AsTime()) {
			shown = &skep.DataReturn{Id: r.Id, To: to, At: r.PhaseSince}
		}
	}
	return shown
}
