package controlapi_test

import (
	"bytes"
	"testing"

	"skep/api"
	"skep/ca"
	"skep/store"
)

// Check the stored keys after each autolock change and key rotation.
func TestUnlockKeyFollowsSpec(t *testing.T) {
	t.Parallel()
	s := newStore(t, `cluster id: "c" spec { annotations { name: "default" } } unlock_keys { subsystem: "other" key: "x" }`)
	server := newServer(s)
	held := func() ca.UnlockKey {
		c, _ := s.Read().Clusters.Get("c")
		key, err := ca.UnlockKeyIn(c)
		if err != nil {
			t.Fatal(err)
		}
		if c.GetUnlockKeys()[0].GetSubsystem() != "other" {
			t.Errorf("other subsystems' keys were deleted: %d left", len(c.GetUnlockKeys()))
		}
		return key
	}
	update := func(lock, rotate bool) {
		t.Helper()
		c, _ := store.Get[*api.Cluster](s.Read(), "c")
		_, err := server.UpdateCluster(t.Context(), &api.UpdateClusterRequest{
			ClusterId: "c", ClusterVersion: c.GetMeta().GetVersion(), Rotation: &api.KeyRotation{ManagerUnlockKey: rotate},
			Spec: &api.ClusterSpec{Annotations: &api.Annotations{Name: "default"}, EncryptionConfig: &api.EncryptionConfig{AutoLockManagers: lock}},
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	update(true, false)
	first := held()
	if first.IsZero() || len(first.Bytes()) != ca.UnlockKeySize {
		t.Fatal("enabling autolock did not create a key")
	}
	update(true, false)
	if !bytes.Equal(held().Bytes(), first.Bytes()) {
		t.Error("an unrelated update changed the key")
	}
	update(true, true)
	second := held()
	if second.IsZero() || bytes.Equal(second.Bytes(), first.Bytes()) {
		t.Error("rotation did not change the key")
	}
	update(false, false)
	if !held().IsZero() {
		t.Error("disabling autolock did not delete the key")
	}
	update(true, true)
	if third := held(); third.IsZero() || bytes.Equal(third.Bytes(), second.Bytes()) || bytes.Equal(third.Bytes(), first.Bytes()) {
		t.Error("locking again did not make a new key")
	}
}
