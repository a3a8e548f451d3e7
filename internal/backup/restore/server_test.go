package restore_test

import (
	"context"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/restore"
	"skep/internal/data/claims"
	"skep/store"
)

func TestAllWaitsForANodeThatIsNeitherDownNorHeard(t *testing.T) {
	t.Parallel()
	answer := func(s swarm) {
		report := &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "data", Record: &skep.VolumeRecord{Id: "data@b"}}}}
		s.Do(func(tx *store.Tx) error { return claims.Request{NodeID: "b"}.Record(tx, report) })
	}
	fallSilent := func(s swarm) {
		answer(s)
		s.Do(func(tx *store.Tx) error { return claims.Request{NodeID: "b"}.RecordFailure(tx, "no reply") })
	}
	for name, c := range map[string]struct {
		arrange           func(swarm)
		snapshots, volume string
		waits             bool
		restores          int
	}{
		"it has never answered":   {arrange: func(swarm) {}, snapshots: "data@b", waits: true},
		"it no longer answers":    {arrange: fallSilent, snapshots: "data@b", waits: true},
		"it answers":              {arrange: answer, snapshots: "data@b"},
		"it is down":              {arrange: func(s swarm) { s.Lose("b") }, snapshots: "data@b", restores: 1},
		"its data has no backups": {arrange: fallSilent},
		"a volume is named":       {arrange: fallSilent, snapshots: "data@b", volume: "data", restores: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := backuptest.New(t, "db b data")
			c.arrange(s)
			server := &restore.Server{
				Store:     s.Store,
				Current:   func(context.Context) (*store.Snapshot, error) { return s.Store.Read(), nil },
				Snapshots: func(context.Context) ([]*skep.BackupSnapshot, error) { return snapshotsOf(c.snapshots), nil },
				LatestManifest: func(context.Context) ([]*skep.BackupSnapshot, *skep.BackupManifest, error) {
					return snapshotsOf(c.snapshots), nil, nil
				},
			}
			plan, err := server.PlanVolumeRestores(t.Context(), &request{Name: c.volume})
			if err != nil || strings.HasPrefix(plan.Waiting, "node b ") != c.waits || len(plan.Restores) != c.restores {
				t.Errorf("got %v, %v; want waiting: %t, restores: %d", plan, err, c.waits, c.restores)
			}
		})
	}
}
