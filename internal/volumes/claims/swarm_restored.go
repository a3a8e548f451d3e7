package claims

import (
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/collection"
	"skep/store"
)

// SwarmRestored returns the state in a backup as a swarm must start with it: its reports are void, and its claims may
// be outdated.
func SwarmRestored(s *store.Snapshot, now time.Time) (*store.Snapshot, error) {
	var writes []func(*store.Tx) error
	for _, i := range collection.Inventories().All(s) {
		i.Report, i.Error = nil, ""
		writes = append(writes, func(tx *store.Tx) error { return collection.Inventories().Put(tx, i) })
	}
	x := NewIndex(s)
	for _, c := range x.all() {
		doubted := edited(c)
		doubted.Doubt = skep.VolumeClaim_RESTORED
		doubted.LastKnown = lastKnown(c)
		doubted.Discarded = x.CopyOf(s, c).State == Discarded
		writes = append(writes, Writes{put: []*skep.VolumeClaim{doubted}}.Apply)
	}
	for t := range s.Tasks.All() {
		// An engine would prepare or start such a task, with whatever volume it has by now.
		due := occupiesNode(t) && unstarted(t) && !stopping(t)
		if svc, _ := s.Services.Get(t.GetServiceId()); due && len(Mounts(svc, t)) > 0 {
			t = proto.CloneOf(t)
			t.DesiredState = api.TaskState_SHUTDOWN
			writes = append(writes, func(tx *store.Tx) error { return tx.Update(t) })
		}
	}
	fork := store.NewFork(s, store.Config{Now: func() time.Time { return now }})
	for _, write := range writes {
		if _, err := fork.Propose(write); err != nil {
			return nil, err
		}
	}
	return fork.Read(), nil
}
