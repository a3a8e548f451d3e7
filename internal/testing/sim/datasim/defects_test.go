package datasim

import (
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// defect changes what the product knows after each event, as a fault in its code would.
type defect func(*world)

// editClaims returns a defect that changes claims and records. edit reports whether it has changed one.
func editClaims(edit func(*skep.VolumeClaim) bool) defect {
	return func(w *world) {
		for _, c := range collection.VolumeClaims().All(w.Store.Read()) {
			if edit(c) {
				w.Do(w, func(tx *store.Tx) error { return collection.VolumeClaims().Put(tx, c) })
			}
		}
	}
}

// dropClaims returns a defect that deletes the claims and records in some states.
func dropClaims(states ...claims.State) defect {
	return func(w *world) {
		for _, c := range claims.List(w.Store.Read()) {
			if slices.Contains(states, claims.StateOf(c)) {
				w.Do(w, func(tx *store.Tx) error { return tx.Remove(store.KindResource, state.VolumeClaimID(c)) })
			}
		}
	}
}

func skipAWriteInMoves(w *world) {
	for _, c := range w.mover.copies {
		delete(c.writes, w.writes)
	}
}

func forgetTheForgottenPeriods(w *world) {
	if plan := coverage.Plan(w.Store.Read()); len(plan.GetForgotten()) > 0 {
		plan.Forgotten = nil
		w.Do(w, func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
	}
}

// TestChecksCatchDefects keeps the checks strict: each defect must fail some seed, by the check that is
// meant for it.
func TestChecksCatchDefects(t *testing.T) {
	t.Parallel()
	const seeds, steps = 400, 150
	for name, test := range map[string]struct {
		defect      defect
		withBackups bool
		want        string
		// first skips the seeds that are known not to show the defect.
		first uint64
	}{
		"a claim to a missing volume is dropped": {dropClaims(claims.Missing), false, "although the policy is hold", 1},
		"a failover leaves no record":            {dropClaims(claims.LeftBehind, claims.Lost), false, "no record says so", 1},
		"a claim names another volume": {editClaims(func(c *skep.VolumeClaim) bool {
			known := c.Seen && c.VolumeId != "other"
			c.VolumeId = "other"
			return known
		}), false, "waits although its data is on", 1},
		"a move skips a write": {skipAWriteInMoves, false, "without all of its data", 33},
		"all data of a name has one identity": {editClaims(func(c *skep.VolumeClaim) bool {
			differs := c.DataId != c.Volume
			c.DataId = c.Volume
			return differs && !claims.StateOf(c).Left()
		}), true, "is saved as the data that has it", 1},
		"a restored swarm does not compare with the repository": {editClaims(func(c *skep.VolumeClaim) bool {
			pending := claims.Uncompared(c)
			c.LastKnown = nil
			return pending
		}), true, "is saved as the data that has it", 69},
		"a restored swarm trusts its records of failovers": {forgetTheForgottenPeriods, true, "the default for", 62},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all, heal := events(), (*world).heal
			if test.withBackups {
				all, heal = backupEvents(), (*world).healRestores
			}
			for i, e := range all {
				all[i].apply = func(w *world, m *machine, service string) {
					e.apply(w, m, service)
					test.defect(w)
				}
			}
			var others []string
			for seed := test.first; seed < test.first+seeds; seed++ {
				if err := run(seed, steps, all, heal); err != nil {
					found, _, _ := strings.Cut(err.Error(), "\n")
					if strings.Contains(found, test.want) {
						t.Log(found)
						return
					}
					others = append(others, found)
				}
			}
			t.Errorf("no check reported %q; the other failures were %q", test.want, others[:min(len(others), 5)])
		})
	}
}
