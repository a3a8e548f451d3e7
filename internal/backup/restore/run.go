package restore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
)

// upTo returns the snapshots of a run and of the earlier ones.
func upTo(snapshots []*skep.BackupSnapshot, run time.Time) []*skep.BackupSnapshot {
	return slices.DeleteFunc(slices.Clone(snapshots), func(s *skep.BackupSnapshot) bool { return restic.Order(s).After(run) })
}

// chosenRun returns the snapshot by which a request without a name selects its run, or nil if it selects none.
func chosenRun(snapshots []*skep.BackupSnapshot, r *skep.PlanVolumeRestoresRequest) (*skep.BackupSnapshot, error) {
	if r.GetName() != "" || r.GetSnapshot() == "" {
		return nil, nil //nolint:nilnil // the default needs no run
	}
	found := slices.DeleteFunc(slices.Clone(snapshots), func(s *skep.BackupSnapshot) bool { return !strings.HasPrefix(s.Id, r.Snapshot) })
	if len(found) != 1 {
		return nil, fmt.Errorf("%d snapshots have an ID that begins with %.64q: 'swarmctl backup ls %s' lists one for each run",
			len(found), r.Snapshot, coverage.StateName)
	}
	if found[0].Foreign {
		return nil, fmt.Errorf("snapshot %.*s was made by another swarm: restore its data by name", shortID, found[0].Id)
	}
	return found[0], nil
}

// limitTo hides all that is later than the run of a snapshot.
func (p *planner) limitTo(run *skep.BackupSnapshot) {
	p.run = run
	p.snapshots = upTo(p.snapshots, restic.RunOf(p.snapshots, run))
}

func (p *planner) sameRun(a, b *skep.BackupSnapshot) bool {
	return restic.RunOf(p.snapshots, a).Equal(restic.RunOf(p.snapshots, b))
}

// seriesOf is the [planner.defaultSeries] of an item, unless the request has chosen a run that saved the item itself.
func (p *planner) seriesOf(i *coverage.Item) ([]*skep.BackupSnapshot, error) {
	isChosen := p.run != nil && p.request.Snapshot != ""
	if own := p.series(i.Name, i.Id); isChosen && len(own) > 0 && p.sameRun(last(own), p.run) {
		return own, nil
	}
	return p.defaultSeries(i.Name, i)
}

func (p *planner) warnIfBeforeRun(s *skep.BackupSnapshot) {
	if p.run != nil && !p.sameRun(s, p.run) {
		p.warn("that run has no good snapshot of %s, which gets the earlier snapshot %s", coverage.Title(s.Name), describeSnapshot(s))
	}
}

// warnIfLaterThanState warns if a swarm that was restored from an earlier run gets later data by default. After a
// break-in, that data is the intruder's.
func (p *planner) warnIfLaterThanState() {
	periods := coverage.Plan(p.s).GetForgotten()
	if len(periods) == 0 || periods[len(periods)-1].Run == nil || p.request.Snapshot != "" {
		return
	}
	run := periods[len(periods)-1].Run.Order.AsTime()
	choices := slices.DeleteFunc(upTo(p.snapshots, run), func(s *skep.BackupSnapshot) bool {
		return s.Foreign || !restic.Good(s) || p.request.Name != "" && s.Name != p.request.Name
	})
	for _, s := range snapshotsIn(p.plan.Restores...) {
		unconfirmed := func(c *skep.VolumeClaim) bool { return claims.FromBackup(c) && claims.DataID(c) == s.DataId }
		awaited := coverage.Plan(p.s).GetSchedule().GetSuspended() || slices.ContainsFunc(p.claims, unconfirmed)
		if awaited && restic.Order(s).After(run) && len(choices) > 0 {
			p.warn("the swarm's state is from the backup run of %s, but this restores data from the later run of %s: "+
				"for the data that goes with the state, as after a break-in, add --snapshot %.*s",
				timeText(run), timeText(restic.Order(s)), shortID, last(choices).Id)
			return
		}
	}
}

func snapshotsIn(restores ...*skep.VolumeRestore) (snapshots []*skep.BackupSnapshot) {
	for _, r := range restores {
		for _, d := range r.Data {
			if d.Snapshot != nil {
				snapshots = append(snapshots, d.Snapshot)
			}
		}
	}
	return snapshots
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") }
