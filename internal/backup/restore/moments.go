package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/sys/escape"
	"skep/store"
)

// Apart returns a warning for each stack, and each restore of other data, whose snapshots do not show one moment.
func Apart(s *store.Snapshot, restores []*skep.VolumeRestore, manifestOf Manifests) (warnings []string) {
	related := map[string][]*skep.BackupSnapshot{}
	for i, r := range restores {
		key := cmp.Or(r.Stack, stackOf(s, r.Services), fmt.Sprint("#", i))
		related[key] = append(related[key], snapshotsIn(r)...)
	}
	for _, key := range slices.Sorted(maps.Keys(related)) {
		if len(related[key]) < 2 {
			continue
		}
		moments := map[time.Time]bool{}
		var parts []string
		for _, snapshot := range related[key] {
			if !dumpedFirst(snapshot, related[key]) {
				moments[momentOf(snapshot, related[key][0], manifestOf)] = true
			}
			parts = append(parts, coverage.Title(snapshot.Name)+" at "+timeText(snapshot.Time.AsTime()))
		}
		if len(moments) > 1 {
			warnings = append(warnings, "this data was saved at different moments, so its parts may not match: "+strings.Join(parts, ", "))
		}
	}
	return warnings
}

// dumpedFirst reports whether s is a dump that one run made before all the files, which thus have what it refers to.
func dumpedFirst(s *skep.BackupSnapshot, all []*skep.BackupSnapshot) bool {
	return containsOutput(s) && !slices.ContainsFunc(all, func(o *skep.BackupSnapshot) bool {
		earlierFiles := !containsOutput(o) && o.Time.AsTime().Before(s.Time.AsTime())
		return earlierFiles || !restic.Order(o).Equal(restic.Order(s))
	})
}

// momentOf returns a time that is equal for the snapshots of one pause. first is one of those that s is compared with.
func momentOf(s, first *skep.BackupSnapshot, manifestOf Manifests) time.Time {
	if s.Mark == nil && restic.Order(s).Sub(restic.Order(first)).Abs() <= time.Hour { // release 0.4.0 recorded no pauses
		return first.Time.AsTime()
	}
	for _, saved := range manifestOf(s.Mark).GetData() {
		if saved.SnapshotId == s.Id {
			return saved.SavedAt.AsTime()
		}
	}
	return s.Time.AsTime()
}

// warnOfRestOfStack warns if a plan returns only a part of a stack's data to its backup.
func (p *planner) warnOfRestOfStack() {
	var names, services []string
	stacks := map[string]bool{}
	for _, r := range p.plan.Restores {
		names, services = append(names, transfer.RestoredNames(r)...), append(services, r.Services...)
		stacks[stackOf(p.s, r.Services)] = p.request.Stack == ""
	}
	for _, i := range p.items {
		stack := stackOf(p.s, i.Services)
		mentioned := slices.Contains(names, i.Name) || slices.Contains(services, cmp.Or(i.Services...))
		partlyRestored := stack != "" && stacks[stack]
		keepsLaterData := !mentioned && !i.Lost()
		if !partlyRestored || !keepsLaterData {
			continue
		}
		hasBackup := len(p.series(i.Name, i.Id)) > 0
		if !hasBackup {
			continue
		}
		delete(stacks, stack)
		p.warn("the rest of stack %s keeps its later data, as in %s; if that must match, run 'swarmctl volume restore --stack %s'",
			stack, coverage.Title(i.Name), escape.Argument(stack))
	}
}

// stackOf returns the stack of the first of some services, or "".
func stackOf(s *store.Snapshot, services []string) string {
	svc, _ := s.Services.Named(cmp.Or(services...))
	return claims.StackOf(svc)
}
