package status

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// Paused reports whether t counts as running although something other than a backup has paused its container.
func Paused(s *store.Snapshot, t *api.Task) bool {
	if t.GetStatus().GetState() != api.TaskState_RUNNING || !model.Wanted(t.GetDesiredState()) {
		return false
	}
	if inventory, _ := s.Resources.Get(state.InventoryID(t.GetNodeId())); !state.ReportsPaused(inventory, t.GetId()) {
		return false
	}
	n, _ := s.Nodes.Get(t.GetNodeId())
	return n.GetStatus().GetState() == api.NodeStatus_READY && !pair.MachineOf(s.Nodes.Get, n).EngineHangs()
}

// showPaused takes the paused tasks of svc out of its status c. An update replaces them, so its own rules apply.
func showPaused(c *skep.ServiceConvergence, s *store.Snapshot, svc *api.Service) {
	if c.Running == 0 || model.Job(svc.GetSpec()) || model.Updating(svc) {
		return
	}
	var paused []*api.Task
	for t := range s.TasksOf(svc.GetId()) {
		if Paused(s, t) {
			paused = append(paused, t)
		}
	}
	if len(paused) == 0 {
		return
	}
	allStarted := c.State == skep.ServiceConvergence_PROGRESSING && c.UpToDate+c.Restarting+c.Completed >= c.Desired
	c.Running -= min(uint64(len(paused)), c.Running)
	c.UpToDate = min(c.UpToDate, c.Running)
	if c.State == skep.ServiceConvergence_CONVERGED || allStarted {
		c.State = skep.ServiceConvergence_STALLED
		c.Reason = describe.TaskName(slices.MinFunc(paused, model.ByCreation)) + ": its container is paused"
	}
}
