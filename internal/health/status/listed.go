package status

import (
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Listed returns the status of a service or job for display. Unlike [Service], it counts the task of a global
// service on a node that is down as unknown, because no other task replaces it. Code that waits or decides must
// not use it, since the node may never return.
func Listed(now time.Time, s *store.Snapshot, svc *api.Service) *skep.ServiceConvergence {
	c := Service(now, s, svc)
	if svc.GetSpec().GetGlobal() == nil || c.Stopped {
		return c
	}
	nodes := downNodesWithTasks(s, svc)
	if len(nodes) == 0 {
		return c
	}
	c.Desired += uint64(len(nodes))
	c.Unknown += uint64(len(nodes))
	if c.State == skep.ServiceConvergence_CONVERGED {
		c.State, c.Reason = skep.ServiceConvergence_UNKNOWN, "node "+slices.Min(nodes)+" is down"
	}
	return c
}

// downNodesWithTasks returns the names of the nodes that are down, should run the global service svc, and have a
// task of it that may still run. Such a task is marked as orphaned after a day.
func downNodesWithTasks(s *store.Snapshot, svc *api.Service) []string {
	var names []string
	counted := map[string]bool{}
	for t := range s.TasksOf(svc.GetId()) {
		if !model.HoldsResources(t.GetStatus().GetState()) || counted[t.GetNodeId()] {
			continue
		}
		n, _ := s.Nodes.Get(t.GetNodeId())
		isDown := n.GetStatus().GetState() == api.NodeStatus_DOWN
		isDrained := n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN
		if isDown && !isDrained && model.Suits(n, svc.GetSpec().GetTask()) {
			counted[n.GetId()] = true
			names = append(names, state.NodeName(n))
		}
	}
	return names
}
