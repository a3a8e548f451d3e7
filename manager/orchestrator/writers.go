package orchestrator

import (
	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/store"
)

// A task that has a node does not start while an earlier container may write to its local data there; see
// claims.Index.EarlierWriter. The scheduler holds back a task that is told to start before it has a node.

// writerKeys marks the node on which a change may show that such a container has stopped.
func writerKeys(c store.Change, dirty func(key)) {
	switch prev := c.Old.(type) {
	case *api.Task:
		cur, _ := c.New.(*api.Task)
		if justEnded(prev, cur) && claims.MayHaveLocalData(prev.GetSpec()) {
			dirty(key{aspect: aspectWriters, id: prev.GetNodeId()})
		}
	case *api.Resource:
		if inventory, ok := state.InventoryOf(prev); ok {
			dirty(key{aspect: aspectWriters, id: inventory.NodeId})
		}
	}
}

// requeueWaitingForWriters queues the slots of the tasks with local data that wait to start on a node.
func (p *planner) requeueWaitingForWriters(node string) {
	for t := range p.s.TasksOn(node) {
		if startIsDeferred(t) && claims.MayHaveLocalData(t.GetSpec()) {
			p.out.Again(key{aspect: aspectSlot, id: t.GetServiceId(), slot: p.view.slotOf(t)})
		}
	}
}
