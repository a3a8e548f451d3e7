package healthreport

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/health/problem"
	"skep/internal/sys/escape"
)

// checkBackups reports data that the backups do not protect.
func (h *check) checkBackups() {
	if h.Snapshot == nil {
		return
	}
	plan := coverage.Plan(h.Snapshot)
	switch {
	case plan == nil:
		if slices.ContainsFunc(coverage.All(h.Snapshot), func(i *coverage.Item) bool { return i.Exempt() == "" }) {
			h.report(finding{kind: problem.NoBackups, what: "no data is backed up", why: "the swarm has no backup repository"})
		}
		return
	case coverage.Superseded(plan):
		h.report(finding{
			kind: problem.BackupsSuperseded, what: "this swarm no longer makes backups", why: coverage.SupersededReason,
		})
		return
	case plan.Schedule.Suspended:
		h.report(finding{
			kind: problem.BackupsSuspended, what: "backups are suspended",
			why: "the swarm was restored, and the original may still be using the repository",
		})
		return
	case coverage.Damage(plan) != "":
		h.report(finding{kind: problem.RepositoryDamaged, what: "some backups may not be restorable", why: coverage.Damage(plan)})
	case plan.CheckError != "":
		h.report(finding{kind: problem.RepositoryFailing, what: "the check of the backup repository failed", why: plan.CheckError})
	case plan.RetentionError != "":
		h.report(finding{kind: problem.RepositoryFailing, what: "old backups could not be removed", why: plan.RetentionError})
	case plan.AppendOnly:
		h.report(finding{kind: problem.AppendOnly, what: "removing old backups is left to you", why: "the storage is append-only"})
	}
	h.checkWithdrawals(plan)
	var failed, uncovered, shrunk, slow, split []finding
	status := coverage.Status(h.Snapshot, h.Now)
	for _, b := range status {
		switch f := h.aboutBackup(b); {
		case b.Obstacle != "":
			f.kind, f.what, f.why = problem.DataUncovered, backupTitle(b)+" cannot be backed up", b.Obstacle
			uncovered = append(uncovered, f)
		case b.Error != "" || b.Overdue:
			failed = append(failed, f)
		}
		if b.Warning != "" {
			shrunk = append(shrunk, h.aboutDrop(b))
		}
	}
	for _, p := range coverage.LongPauses(status) {
		about := subject{object: p[0].Id, nodeID: p[0].NodeId}
		for _, b := range p {
			about.services = append(about.services, b.Services...)
		}
		slow = append(slow, finding{
			kind: problem.PauseLong, about: about,
			what: p.String(), why: "the pause grows with the files that change",
		})
	}
	for _, p := range coverage.SplitPauses(h.Snapshot) {
		first := p[0][0]
		split = append(split, finding{
			kind: problem.PauseSplit, about: subject{object: first.Id, nodeID: first.NodeID, services: first.Services},
			what: fmt.Sprintf("the volumes of stack %s on node %s are saved at different moments, so their backups may not match", p.Stack(), first.Hostname),
			why:  fmt.Sprintf("one pause for all of them has reached its limit of %v twice in a row", p.Limit()),
		})
	}
	h.reportSome(failed, "more backups have failed or are overdue", "their data is not protected")
	h.reportSome(uncovered, "more data cannot be backed up", "'swarmctl backup ls' says why")
	h.reportSome(shrunk, "more data has shrunk", "it may have been wiped")
	h.reportSome(split, "more stacks are saved in several pauses", "'swarmctl backup ls' shows them")
	h.reportSome(slow, "more backups need long pauses", "'swarmctl backup ls' shows them")
}

// checkWithdrawals reports a withdrawal of access that has not reached the repository for a while.
func (h *check) checkWithdrawals(plan *skep.BackupPlan) {
	const patience = time.Minute
	if !coverage.WithdrawalUnwritten(plan) {
		return
	}
	recent := func(t *timestamppb.Timestamp) bool { return h.Now.Sub(t.AsTime()) < patience }
	if recent(plan.Withdrawals.UnwrittenSince) || recent(plan.Since) { // the backups may just have been resumed
		return
	}
	h.report(finding{
		kind: problem.WithdrawalUnsaved, what: "a restore would bring back a user, a right, a token or a node that was withdrawn",
		why: "the withdrawal has not reached the backup repository: " + cmp.Or(plan.Withdrawals.Error, "the storage has not answered"),
	})
}

func (h *check) aboutDrop(b *skep.DataBackup) finding {
	drop := coverage.CurrentDrop(b, h.Now)
	restore := "swarmctl volume restore " + escape.Argument(b.Name)
	if coverage.IsOutput(b.Name) {
		restore = coverage.FetchCommand(b.Name)
	}
	return finding{
		kind: problem.DataShrunk, about: subject{object: b.Id, name: escape.Argument(b.Name), nodeID: b.NodeId, services: b.Services},
		what: fmt.Sprintf("%s has shrunk from %s to %s", backupTitle(b), coverage.SizeText(drop.FromBytes), coverage.SizeText(b.SizeBytes)),
		why:  "it may have been wiped, or its disk may not be mounted",
		next: fmt.Sprintf("to get the last full backup, which is kept for a month, run '%s --snapshot %.8s'", restore, drop.SnapshotId),
	}
}

// aboutBackup describes a backup that has failed or is overdue. Both are one problem, which ends with a good backup.
func (h *check) aboutBackup(b *skep.DataBackup) finding {
	about := subject{object: b.Id, name: escape.Argument(b.Name), nodeID: b.NodeId, services: b.Services}
	if b.Name == coverage.StateName {
		about.name = b.Name
	}
	f := finding{
		kind: problem.BackupFailing, about: about.because(h.node(b.NodeId)),
		what: "the backup of " + backupTitle(b) + " failed", why: b.Error,
	}
	if b.Overdue {
		f.worse = true // receivers are told again, and then daily
		f.what = backupTitle(b) + " has had no good backup for two periods"
	}
	if b.Error == "" {
		f.why = "no run has saved it; 'swarmctl backup history' shows the runs"
	}
	if b.SavedAt == nil {
		f.why += "; it has never been backed up"
	} else {
		f.why += fmt.Sprintf("; its last good backup is from %s ago", coverage.Age(b, h.Now))
	}
	return f
}

func backupTitle(b *skep.DataBackup) string {
	if b.Hostname == "" {
		return coverage.Title(b.Name)
	}
	return coverage.Title(b.Name) + " on node " + b.Hostname
}
