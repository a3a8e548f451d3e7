package sitecheck

import (
	"cmp"
	"context"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/workload/converge"
	"skep/model"
	"skep/store"
)

// backendMayBeStarting reports whether another service of the stack of o has a new task that listens on no port yet.
// The application behind nginx has neither a route nor a published port, so its task is ready as soon as it starts.
func (s *Server) backendMayBeStarting(ctx context.Context, snapshot *store.Snapshot, o *observation) bool {
	stackOf := func(svc *api.Service) string { return svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] }
	for svc := range snapshot.Services.All() {
		neighbour := stackOf(svc) == stackOf(o.Service.Service) && svc.GetId() != o.GetId()
		if !neighbour || model.Job(svc.GetSpec()) || converge.HasHealthCheck(svc.GetSpec()) {
			continue
		}
		for t := range snapshot.TasksOf(svc.GetId()) {
			if s.inStartPeriod(t) && s.listensNowhere(ctx, snapshot, t) {
				return true
			}
		}
	}
	return false
}

// inStartPeriod is false after a crash, so that restarts cannot prolong the wait.
func (s *Server) inStartPeriod(t *api.Task) bool {
	if t.GetStatus().GetState() != api.TaskState_RUNNING || state.Crashes(t) > 0 {
		return false
	}
	period := cmp.Or(t.GetSpec().GetContainer().GetHealthcheck().GetStartPeriod().AsDuration(), state.DefaultStartPeriod)
	return s.cfg.Now().Sub(model.StateChangedAt(t)).Abs() < period
}

func (s *Server) listensNowhere(ctx context.Context, snapshot *store.Snapshot, t *api.Task) bool {
	node, _ := snapshot.Nodes.Get(t.GetNodeId())
	machine := pair.MachineOf(snapshot.Nodes.Get, node)
	if !machine.Paired() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	request := &skep.ManagerMessage_ListSockets{ListSockets: &skep.NodeListSockets{TaskIds: []string{t.GetId()}}}
	sockets := s.ask(ctx, machine, &skep.ManagerMessage{Message: request}).GetSockets().GetTasks()[t.GetId()]
	return sockets != nil && len(sockets.Listening) == 0
}
