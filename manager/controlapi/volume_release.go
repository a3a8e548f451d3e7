package controlapi

import (
	"context"
	"time"

	"skep/api"
	"skep/model"
	"skep/store"
)

// volumeReleaseTimeout limits how long RemoveVolume waits for stopping tasks to release a volume.
// It allows for the default stop grace period and the driver calls that follow.
const volumeReleaseTimeout = 30 * time.Second

// awaitRelease waits while a volume is being released, so that a client can remove a service and
// then its volume without polling.
func (s *Server) awaitRelease(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, volumeReleaseTimeout)
	defer cancel()
	snapshot, changes := s.store.Subscribe(1, store.ObjectKey(store.KindVolume, id))
	defer changes.Close()
	for beingReleased(snapshot, id) {
		select {
		case <-changes.Ready():
			snapshot = changes.Resync()
		case <-ctx.Done():
			return
		}
	}
}

// beingReleased reports whether a volume is published, but only to live nodes on which no task
// will keep using it.
func beingReleased(s *store.Snapshot, id string) bool {
	v, _ := s.Volumes.Get(id)
	published, drained := false, v.GetSpec().GetAvailability() == api.VolumeSpec_DRAIN
	for _, p := range v.GetPublishStatus() {
		if p.GetNodeId() == "" {
			continue
		}
		published = true
		if node, _ := s.Nodes.Get(p.GetNodeId()); model.NodeLost(node) {
			return false
		}
		for t := range s.TasksOn(p.GetNodeId()) {
			// The orchestrator may not have reacted to a removal or a drain yet.
			_, hasService := s.Services.Get(t.GetServiceId())
			if hasService && !drained && model.Wanted(t.GetDesiredState()) && model.UsesVolume(t, t.GetStatus().GetState(), id) {
				return false
			}
		}
	}
	return published
}
