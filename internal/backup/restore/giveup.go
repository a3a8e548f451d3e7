package restore

import (
	"context"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// exchangeTimeout is how long the destination may take to answer before its exchange can be given up.
	exchangeTimeout = 2 * time.Minute
	// inDoubt continues the failure of a restore whose destination has not said which data is in place.
	inDoubt = ", and the data there may have been exchanged: check it, or restore it again"
)

// inPlace reports whether r replaces the very copy that its services use. A machine that joins again keeps its name.
func inPlace(r *skep.VolumeRestore) bool {
	return r.From != nil && (r.From.NodeId == r.To.NodeId || r.From.Hostname == r.To.Hostname)
}

// unstage records that nothing more can be cleaned up on the destination.
func unstage(r *skep.VolumeRestore) {
	if r.AbandonedCopies {
		r.Failure += "; no service was moved to node " + r.To.Hostname + ", but the data there may have been exchanged"
	}
	r.Staged, r.AbandonedCopies = false, false
}

// undoable reports whether the destination may take back the exchange of a restore that was given up. It may not once
// a task has come to the data there, whose writes would be lost.
func undoable(s *store.Snapshot, r *skep.VolumeRestore) bool {
	if !r.AbandonedCopies {
		return false
	}
	began := r.StartedAt.AsTime()
	for t := range s.TasksOn(r.To.NodeId) {
		if claims.RestoredData(s, r, t) != "" && t.GetMeta().GetCreatedAt().AsTime().After(began) {
			return false
		}
	}
	return !slices.ContainsFunc(claims.List(s), func(c *skep.VolumeClaim) bool {
		leftEarlier := claims.StateOf(c).Left() && c.Since.AsTime().Before(began)
		return c.NodeId == r.To.NodeId && slices.Contains(transfer.RestoredNames(r), c.Volume) && !leftEarlier
	})
}

// cancel ends a restore at the request of a user. It returns a warning if the data in use may have been exchanged,
// which only a caller that shows it may accept.
func cancel(s *store.Snapshot, r *skep.VolumeRestore, showsWarning bool, now time.Time) (warning string, _ error) {
	if r.Restored {
		return "", model.Errorf(model.Precondition, "node %s has exchanged the data already: wait for the restore to end", r.To.Hostname)
	}
	if beforeExchange(r) || !inPlace(r) {
		end(r, "it was cancelled", now)
		return mixedStack(s, r), nil
	}
	_, unusable := transfer.MachineOf(s, r.To)
	if unusable == nil && now.Sub(r.PhaseSince.AsTime()) < exchangeTimeout {
		return "", model.Errorf(model.Precondition, "node %s is exchanging the data: wait for the restore to end, "+
			"or cancel it once that node is down or has not answered for %v", r.To.Hostname, exchangeTimeout)
	}
	warning = "node " + r.To.Hostname + " has not answered" + inDoubt
	if !showsWarning {
		return "", model.Errorf(model.Precondition, "node %s may have exchanged the data already: "+
			"to cancel the restore anyway, upgrade swarmctl", r.To.Hostname)
	}
	endUnanswered(r, "it was cancelled; "+warning, now)
	return warning, nil
}

// Close ends every stored restore, for a swarm whose state may be much older than what its nodes have. For the same
// reason, no exchange is taken back.
func Close(ctx context.Context, st *store.Store) error {
	for _, r := range collection.VolumeRestores().All(st.Read()) {
		if ended(r) && !r.AbandonedCopies {
			continue
		}
		err := st.Update(ctx, func(tx *store.Tx) error {
			failure := "the swarm was restored"
			if !r.Restored {
				failure += " while this ran on node " + r.To.Hostname + inDoubt
			}
			end(r, failure, tx.Now())
			r.AbandonedCopies = false
			r.InDoubt = !r.Restored
			return collection.VolumeRestores().Put(tx, r)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
