package assignments

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// OrphanAfter is how long a node must be down before its tasks are orphaned.
const OrphanAfter = 24 * time.Hour

// Orphans returns the loop, keyed by node ID, that marks the tasks of a node ORPHANED after it has been
// DOWN for OrphanAfter. This releases their resources.
//
// A task is left as it is while its node has the claim to data that it writes to. Its successor will start on that
// data, and an engine cannot report the end of an orphaned task.
//
// Downtime is measured from the last write to the node object. A leader change does not reset it, but
// an update to the node does.
func Orphans(self string) loop.Loop[string] {
	return loop.Loop[string]{
		Name: "orphans",
		Keys: func(c store.Change, dirty func(string)) {
			if prev, ok := c.Old.(*api.Resource); ok {
				if claim, ok := state.VolumeClaimOf(prev); ok {
					dirty(claim.NodeId)
				}
			}
			if c.Kind != store.KindNode {
				return
			}
			// Planning a recovered node cancels its wake-up.
			if down(c.Old) || down(c.New) {
				dirty(c.ID())
			}
		},
		All: func(s *store.Snapshot, dirty func(string)) {
			for node := range s.Nodes.All() {
				if down(node) {
					dirty(node.GetId())
				}
			}
		},
		Plan: func(env *loop.Env, s *store.Snapshot, nodes []string, out *loop.Plan[string]) {
			for _, id := range nodes {
				orphan(env, s, id, self, out)
			}
		},
	}
}

func down(o store.Object) bool {
	node, _ := o.(*api.Node)
	return node.GetStatus().GetState() == api.NodeStatus_DOWN
}

func orphan(env *loop.Env, s *store.Snapshot, id, self string, out *loop.Plan[string]) {
	node, ok := s.Nodes.Get(id)
	if !ok || !down(node) {
		return
	}
	if due := node.GetMeta().GetUpdatedAt().AsTime().Add(OrphanAfter); env.Now.Before(due) {
		out.WakeAt(id, due)
		return
	}
	var lost []*api.Task
	index := claims.NewIndex(s)
	for task := range s.TasksOn(id) {
		if model.HoldsResources(task.GetStatus().GetState()) && !index.WritesClaimed(s, node, task) {
			lost = append(lost, task)
		}
	}
	for _, task := range lost {
		if out.Full() {
			out.Again(id)
			return
		}
		task = model.Shallow(task)
		task.Status = model.Shallow(task.GetStatus())
		task.Status.State = api.TaskState_ORPHANED
		task.Status.Message = "the node has been down for 24 hours; the task's state is unknown"
		task.Status.Timestamp = timestamppb.New(env.Now)
		task.Status.AppliedBy = self
		task.Status.AppliedAt = timestamppb.New(env.Now)
		out.Update(task)
	}
}
