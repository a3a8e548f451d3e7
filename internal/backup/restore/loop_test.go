package restore

import (
	"testing"

	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/store"
)

func TestOnlyADeployedServiceDisplacesARemovedStack(t *testing.T) {
	t.Parallel()
	s := backuptest.New(t, "shop_web a files")
	r := &skep.VolumeRestore{Stack: "shop", To: &skep.MoveEndpoint{NodeId: "a"}, Data: []*skep.NodeData{{Name: "files"}}}
	if displaced(s.Store.Read(), r) == "" {
		t.Error("the restore goes on under a deployed service")
	}
	s.Do(func(tx *store.Tx) error { return tx.Remove(store.KindService, "shop_web") })
	if reason := displaced(s.Store.Read(), r); reason != "" {
		t.Error(reason)
	}
}
