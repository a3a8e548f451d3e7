package backupserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file decides which of the swarms with one cluster ID may write: the one that has written the latest manifest.

// writerLength is the length of the random ID in a mark.
const writerLength = 16

// history reads the repository.
func (l *Leader) history(ctx context.Context, repository *skep.BackupRepository) (restic.History, error) {
	h, err := l.Open(repository).History(ctx)
	if err != nil {
		return h, model.Errorf(model.Precondition, "the leader cannot read the repository: %w", err)
	}
	return h.SeenBy(coverage.StateID(l.Store.Read())), nil
}

// mayWrite reports whether the latest manifest, which may be nil, leaves the repository to a swarm.
func mayWrite(w *skep.BackupWriter, latest *skep.BackupMark) bool {
	if restic.CompareMarks(latest, w.GetWritten()) <= 0 {
		return true
	}
	// A run may have been interrupted before it could record its manifest.
	return latest.Writer == w.GetPending().GetWriter() && latest.Sequence <= w.GetPending().GetSequence()
}

// verifyWriter reads the repository, and suspends the backups if another swarm has taken it over. The result is then
// errInterrupted, as it is once wanted is false.
func (l *Leader) verifyWriter(ctx context.Context, wanted func(*store.Snapshot) bool) (h restic.History, _ error) {
	keys, err := Keys(l.Store.Read())
	if err != nil {
		return h, err
	}
	return l.verifyWriterOf(ctx, keys.Repository, wanted)
}

func (l *Leader) verifyWriterOf(
	ctx context.Context, repository *skep.BackupRepository, wanted func(*store.Snapshot) bool,
) (h restic.History, _ error) {
	err := l.while(ctx, wanted, func(ctx context.Context) (err error) {
		h, err = l.history(ctx, repository)
		return err
	})
	if err != nil {
		return h, err
	}
	s := l.Store.Read()
	latest := h.LatestMark(coverage.StateID(s))
	if mayWrite(coverage.Plan(s).GetWriter(), latest) {
		return h, nil
	}
	err = l.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		if !wanted(tx.Snapshot) {
			return nil
		}
		plan.Writer = cmp.Or(plan.Writer, &skep.BackupWriter{})
		plan.Writer.SupersededBy = latest
		end(plan, coverage.SupersededReason, tx.Now())
		plan.Schedule.Suspended, plan.Schedule.NextAt = true, nil
		return nil
	})
	if err != nil {
		return h, err
	}
	return h, errInterrupted
}

// begin gives the run its mark, which it keeps under a new leader. Without the repository's history, nothing is saved.
func (r *runner) begin(ctx context.Context) error {
	r.before, r.unverified = r.verifyWriter(ctx, r.current)
	if r.unverified != nil {
		return ctx.Err()
	}
	return r.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		if !r.current(tx.Snapshot) {
			return nil
		}
		w := cmp.Or(plan.Writer, &skep.BackupWriter{})
		if w.Pending == nil || w.Run != r.number {
			w.Run = r.number
			w.Pending = &skep.BackupMark{
				SwarmId:  coverage.StateID(tx.Snapshot),
				Sequence: max(w.Written.GetSequence(), w.Pending.GetSequence()) + 1,
				Writer:   cmp.Or(w.Pending.GetWriter(), rand.Text()[:writerLength]),
				Order:    timestamppb.New(r.before.NextOrder(r.Now())),
			}
		}
		plan.Writer, r.mark = w, w.Pending
		replaceLostRecord(plan.Withdrawals, r.before, tx.Now())
		return nil
	})
}

// resume takes the repository over before it starts the backups again, so that the original swarm stops at its next run.
func (l *Leader) resume(ctx context.Context) (*skep.BackupPlan, error) {
	s := l.Store.Read()
	if coverage.IsDrill(s) {
		return nil, errDrill
	}
	keys, err := Keys(s)
	if err != nil || !coverage.Plan(s).GetSchedule().GetSuspended() {
		return coverage.Plan(s), err
	}
	mark, err := l.claimRepository(ctx, keys.Repository)
	if err != nil {
		return nil, model.Errorf(model.Precondition, "backups are still suspended: %w", err)
	}
	var plan *skep.BackupPlan
	err = l.Store.Update(ctx, func(tx *store.Tx) error {
		if plan = coverage.Plan(tx.Snapshot); plan == nil {
			return errNoRepository
		}
		if coverage.Superseded(plan) && plan.Withdrawals != nil { // the other swarm may have written the latest record
			markUnwritten(plan.Withdrawals, tx.Now())
		}
		if restic.CompareMarks(mark, plan.Writer.GetWritten()) > 0 || plan.Schedule.Suspended { // two requests may overlap
			plan.Writer = &skep.BackupWriter{Written: mark}
			plan.ReadBack, plan.RepairFrom = nil, 0 // the later files are another swarm's
		}
		plan.Schedule.Suspended, plan.Since = false, timestamppb.New(tx.Now())
		timetable(plan).ContinueFrom(tx.Now())
		return collection.BackupPlans().Put(tx, plan)
	})
	return plan, err
}

// claimRepository writes a manifest that is later than all others of the cluster.
func (l *Leader) claimRepository(ctx context.Context, repository *skep.BackupRepository) (*skep.BackupMark, error) {
	h, err := l.history(ctx, repository)
	if err != nil {
		return nil, err
	}
	s := l.Store.Read()
	id, data := coverage.StateID(s), coverage.Status(s, l.Now())
	m := restic.Manifest{Takeover: true, DataIDs: []string{restic.ImagesID(id)}, Mark: &skep.BackupMark{
		SwarmId: id, Sequence: h.HighestSequence(id) + 1, Writer: rand.Text()[:writerLength], Order: timestamppb.New(h.NextOrder(l.Now())),
	}}
	m.Continues, m.Adopted = ownHistory(h, coverage.Plan(s), id)
	for _, b := range data {
		m.DataIDs = append(m.DataIDs, b.Id)
	}
	if err := l.Open(repository).WriteManifest(ctx, m, data); err != nil {
		return nil, fmt.Errorf("the leader cannot write to the repository: %w", err)
	}
	return m.Mark, nil
}

// ownHistory returns the latest manifest that a swarm takes for its own, and the references of its later snapshots. A
// restored swarm continues all that the repository has, and one that takes it back only what it has written itself.
func ownHistory(h restic.History, plan *skep.BackupPlan, swarmID string) (manifest *skep.BackupMark, later []string) {
	manifest = h.LatestMark(swarmID)
	own := func(s *skep.BackupSnapshot) bool { return !s.Foreign }
	if coverage.Superseded(plan) {
		manifest = plan.Writer.Written
		own = func(s *skep.BackupSnapshot) bool { return s.Mark.Writer == plan.Writer.Pending.GetWriter() }
	}
	for _, s := range slices.Concat(h.Snapshots, h.Unfinished) {
		if s.Mark.GetSwarmId() == swarmID && restic.CompareMarks(s.Mark, manifest) > 0 && own(s) {
			later = append(later, restic.Reference(s.Id))
		}
	}
	return manifest, later
}

// firstWriter returns the record with which a swarm that has no repository starts to use one. After 'backup disable',
// that holds its own manifests.
func (l *Leader) firstWriter(ctx context.Context, repository *skep.BackupRepository) (*skep.BackupWriter, error) {
	h, err := l.history(ctx, repository)
	return &skep.BackupWriter{Written: h.LatestMark(coverage.StateID(l.Store.Read()))}, err
}

// errSuspended returns why a swarm whose backups are suspended writes nothing.
func errSuspended(s *store.Snapshot) error {
	if coverage.IsDrill(s) {
		return errDrill
	}
	if coverage.Superseded(coverage.Plan(s)) {
		return model.Errorf(model.Precondition, "backups are suspended, because %s: %s", coverage.SupersededReason, coverage.SupersededRemedy)
	}
	return model.Errorf(model.Precondition, "backups are suspended, because the swarm was restored: "+
		"if the original swarm no longer runs, run 'swarmctl backup resume'")
}
