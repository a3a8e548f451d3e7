package claims

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

// SwarmRestored returns the state in a backup as a swarm must start with it: its reports are void, and its claims may
// be outdated.
func SwarmRestored(s *store.Snapshot, now time.Time) (*store.Snapshot, error) {
	s, err := withLastDescendants(s)
	if err != nil {
		return nil, err
	}
	return writtenAt(s, now, doubts(s)...)
}

// SwarmForced does the same to the store of a manager that has forced a new cluster. The lost managers may have
// recorded a move or a failover that this one has never seen. It must run before the loops and the dispatcher start.
func SwarmForced(ctx context.Context, st *store.Store) error {
	for _, write := range doubts(st.Read()) {
		if err := st.Update(ctx, write); err != nil {
			return err
		}
	}
	return nil
}

// doubts returns the transactions that void the reports in s, put its claims in doubt, and withdraw the tasks with
// data that have not started.
func doubts(s *store.Snapshot) []func(*store.Tx) error {
	var writes []func(*store.Tx) error
	for _, i := range collection.Inventories().All(s) {
		i.Report, i.Error = nil, ""
		writes = append(writes, func(tx *store.Tx) error { return collection.Inventories().Put(tx, i) })
	}
	for _, m := range Paired(s) {
		writes = append(writes, func(tx *store.Tx) error {
			return editInventory(tx, m.Engine.GetId(), func(i *skep.NodeInventory) { i.Restored = true })
		})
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
		if svc, _ := s.Services.Get(t.GetServiceId()); due && len(x.Mounts(s, svc, t)) > 0 {
			t = proto.CloneOf(t)
			t.DesiredState = api.TaskState_SHUTDOWN
			writes = append(writes, func(tx *store.Tx) error { return tx.Update(t) })
		}
	}
	return writes
}

// withLastDescendants stores the generation of the slot's current claim in the record of each copy that a move has
// superseded. That generation is the last one known to include the moved data: see descentForgotten.
func withLastDescendants(s *store.Snapshot) (*store.Snapshot, error) {
	x := NewIndex(s)
	for _, record := range x.records() {
		if !record.Copied || record.LastDescendant != 0 {
			continue
		}
		next := edited(record)
		next.LastDescendant = max(generation(x.current(record)), generation(record))
		movedAt := record.Since.AsTime() // the record must keep it: see coversMovedCopy
		var err error
		if s, err = writtenAt(s, movedAt, Writes{put: []*skep.VolumeClaim{next}}.Apply); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// writtenAt returns s after some transactions at one time.
func writtenAt(s *store.Snapshot, at time.Time, writes ...func(*store.Tx) error) (*store.Snapshot, error) {
	fork := store.NewFork(s, store.Config{Now: func() time.Time { return at }})
	for _, write := range writes {
		if _, err := fork.Propose(write); err != nil {
			return nil, err
		}
	}
	return fork.Read(), nil
}
