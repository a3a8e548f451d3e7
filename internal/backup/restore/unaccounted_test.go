package restore_test

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/restore"
	"skep/store"
	"skep/store/collection"
)

func TestAllNamesWhatTheManifestListsAndNothingClaims(t *testing.T) {
	t.Parallel()
	const reader = "web a /conf:ro skep.backup.paths=/conf"
	// replace loses node a, and gives the task's replacement a node or none.
	replace := func(node string) func(swarm) {
		return func(s swarm) {
			s.Lose("a")
			s.Do(func(tx *store.Tx) error {
				old, _ := tx.Tasks.Get("web-a")
				next := proto.CloneOf(old)
				next.Id, next.Meta, next.NodeId, next.Status = "next", nil, node, &api.TaskStatus{}
				return errors.Join(tx.Delete(old), tx.Create(next))
			})
		}
	}
	for name, c := range map[string]struct {
		services, snapshot    string
		arrange               func(swarm)
		forgotten, noManifest bool
		says                  string
	}{
		"data that is there":       {services: "db a data", snapshot: "data@a"},
		"lost data with a claim":   {services: "db a data", snapshot: "data@a", arrange: func(s swarm) { s.Lose("a") }},
		"data that was given up":   {services: "db a data", snapshot: "old@b"},
		"data of a later deploy":   {services: "db a data", snapshot: "new@b", forgotten: true, says: "run 'swarmctl volume restore new --snapshot s0'"},
		"a folder that was left":   {services: reader, snapshot: "/conf@a", arrange: replace("b"), says: "its node is lost"},
		"a folder that is awaited": {services: reader, snapshot: "/conf@a", arrange: replace(""), noManifest: true, says: "runs on no node"},
	} {
		s, snapshots := backuptest.New(t, c.services), snapshotsOf(c.snapshot)
		saved := &skep.DataBackup{Id: snapshots[0].DataId, Name: snapshots[0].Name, NodeId: snapshots[0].Hostname, SavedAt: timestamppb.Now()}
		if !c.forgotten {
			s.Do(func(tx *store.Tx) error { return collection.DataBackups().Put(tx, saved) })
		}
		if c.arrange != nil {
			c.arrange(s)
		}
		manifest := &skep.BackupManifest{Data: []*skep.DataBackup{saved}}
		if c.noManifest {
			manifest = nil
		}
		got := restore.Unaccounted(s.Store.Read(), snapshots, manifest)
		if len(got) != min(len(c.says), 1) || !strings.Contains(strings.Join(got, ""), c.says) {
			t.Errorf("%s: got %q, want %q", name, got, c.says)
		}
	}
}
