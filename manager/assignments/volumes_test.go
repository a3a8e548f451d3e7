package assignments_test

import (
	"fmt"

	"pgregory.net/rapid"

	"skep/api"
	"skep/model"
	"skep/store"
)

// take applies a volume assignment. A removal must carry everything needed to unpublish.
func (w *worker) take(v *api.VolumeAssignment, update bool) {
	w.t.Helper()
	if v.GetVolumeId() == "" || v.GetDriver().GetName() == "" {
		w.t.Fatalf("volume %s lacks its CSI volume ID: %v", v.GetId(), v)
	}
	if _, ours := v.GetPublishContext()[model.CSINodeIDKey]; ours {
		w.t.Fatalf("manager-only data was sent to the driver: %v", v)
	}
	if update {
		w.volumes[v.GetId()] = v
		delete(w.leaving, v.GetId())
		return
	}
	delete(w.volumes, v.GetId())
	w.leaving[v.GetId()] = true
}

func (w *worker) describeVolumes() []string {
	var all []string
	for _, v := range w.volumes {
		all = append(all, describeVolume(v.GetId(), v.GetPublishContext()["device"]))
	}
	for id := range w.leaving {
		// This includes volumes that were deleted after being sent.
		if v, _ := w.store.Read().Volumes.Get(id); model.PublishedTo(v, node).GetState() == api.VolumePublishStatus_PENDING_NODE_UNPUBLISH {
			all = append(all, "volume "+id+" is to be given up")
		}
	}
	return all
}

func describeVolume(id, device string) string { return fmt.Sprintf("volume %s at %s", id, device) }

// expectedVolumes adds the volumes that the worker should have, and their secrets.
func expectedVolumes(s *store.Snapshot, all map[string]bool) {
	for v := range s.Volumes.All() {
		p := model.PublishedTo(v, node)
		switch {
		case p == nil:
		case p.GetState() == api.VolumePublishStatus_PENDING_NODE_UNPUBLISH:
			all["volume "+v.GetId()+" is to be given up"] = true
		case p.GetState() == api.VolumePublishStatus_PUBLISHED:
			all[describeVolume(v.GetId(), p.GetPublishContext()["device"])] = true
			for _, r := range v.GetSpec().GetSecrets() {
				if secret, ok := s.Secrets.Get(r.GetSecret()); ok {
					all[fmt.Sprintf("secret %s %v", secret.GetId(), secret.GetSpec())] = true
				}
			}
		}
	}
}

// anyVolume creates, publishes, unpublishes or removes one of two volumes.
func anyVolume(t *rapid.T, tx *store.Tx) error {
	id := rapid.SampledFrom([]string{"v1", "v2"}).Draw(t, "volume")
	old, ok := tx.Volumes.Get(id)
	if !ok {
		return tx.Create(&api.Volume{Id: id, VolumeInfo: &api.VolumeInfo{VolumeId: "x" + id}, Spec: &api.VolumeSpec{
			Annotations: &api.Annotations{Name: id}, Driver: &api.Driver{Name: "dir"},
			Secrets: []*api.VolumeSecret{{Key: "password", Secret: rapid.SampledFrom([]string{"s1", "s2"}).Draw(t, "secret")}},
		}})
	}
	if rapid.IntRange(0, 5).Draw(t, "remove") == 0 {
		return tx.Delete(old)
	}
	on := rapid.SampledFrom([]string{node, "other"}).Draw(t, "node")
	var next *api.VolumePublishStatus
	if states := []api.VolumePublishStatus_State{0, 1, 1, 2, 3}; rapid.Bool().Draw(t, "published") {
		next = &api.VolumePublishStatus{NodeId: on, State: rapid.SampledFrom(states).Draw(t, "state"), PublishContext: map[string]string{
			model.CSINodeIDKey: "x", "device": rapid.SampledFrom([]string{"a", "b"}).Draw(t, "device")}}
	}
	return tx.Update(model.WithPublished(old, on, next))
}
