package readiness

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/health/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/workload/converge"
	"skep/model"
	"skep/store"
)

// Hold returns the task to store when a node reports a status for it, or nil if the report changes nothing.
func Hold(s *store.Snapshot, stored *api.Task, reported *api.TaskStatus) *api.Task {
	if repeatsStart(stored, reported) {
		return nil
	}
	t := model.Shallow(stored)
	t.Status = reported
	if stored.GetStatus().GetState() >= api.TaskState_RUNNING {
		return t
	}
	service, _ := s.Services.Get(t.GetServiceId())
	svc, watched := serverOf(s, service)
	if !watched || !slices.ContainsFunc(slices.Collect(s.TasksOf(svc.GetId())), state.Listens) {
		return t
	}
	state.SetListens(t) // with the first report, because the predecessor may be deleted before t starts

	ports := svc.ServingPorts(t)
	hasCheck := converge.HasHealthCheck(&api.ServiceSpec{Task: t.GetSpec()})
	if reported.GetState() != api.TaskState_RUNNING || ports == "" || hasCheck || !listsSockets(machineOf(s, t)) {
		return t
	}
	t.Status = model.Shallow(reported)
	t.Status.State = api.TaskState_STARTING
	t.Status.Message = state.AwaitingPort + ports
	return t
}

// repeatsStart reports whether a node says again that a task runs. The stored status then differs only by this package's work.
func repeatsStart(stored *api.Task, reported *api.TaskStatus) bool {
	if reported.GetState() != api.TaskState_RUNNING || !state.Listens(stored) {
		return false
	}
	status := stored.GetStatus()
	started := state.KeptStarting(stored) || status.GetState() == api.TaskState_RUNNING
	return started && status.GetErr() == reported.GetErr() && proto.Equal(status.GetContainer(), reported.GetContainer())
}

// serverOf returns false unless svc, which may be nil, is of a project and has a port or a route that is checked.
func serverOf(s *store.Snapshot, svc *api.Service) (site.Service, bool) {
	if !state.FromCompose(svc.GetSpec()) {
		return site.Service{}, false
	}
	return site.ServiceOf(s, svc)
}

func machineOf(s *store.Snapshot, t *api.Task) pair.Machine {
	node, _ := s.Nodes.Get(t.GetNodeId())
	return pair.MachineOf(s.Nodes.Get, node)
}

func listsSockets(m pair.Machine) bool { return m.Paired() && !model.NodeLost(m.Swarmd) }
