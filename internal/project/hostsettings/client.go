package hostsettings

import (
	"context"
	"fmt"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file runs the clients: the tasks that use the network of another, their owner.

// advanceClient takes the next step of a client.
func (m *machine) advanceClient(ctx context.Context, t *api.Task) {
	s := m.Store.Read()
	owner, exists := s.Tasks.Get(state.NetworkOwner(t))
	switch {
	case state.NetworkOwner(t) == "":
		m.bind(ctx, s, t)
	case !exists || hasLostOwner(s, t): // the Coordinator stops it
	case state.AwaitsHostSettings(t):
		m.recreate(ctx, t)
	case claims.AwaitsDisk(t): // it was prepared before a reboot, and the dispatcher cannot keep swarmd from starting it
	case t.GetDesiredState() > api.TaskState_READY && !state.AwaitsFiles(t):
		m.start(ctx, t, owner)
	}
}

// bind stores the owner of t before the recreation, so that a repeated recreation has the same one.
func (m *machine) bind(ctx context.Context, s *store.Snapshot, t *api.Task) {
	owner, obstacle := ownerFor(s, t)
	m.edit(ctx, t, func(t *api.Task) {
		t.Status.Err = obstacle
		if owner != nil {
			state.SetNetworkOwner(t, owner.GetId())
		}
	})
}

// ownerFor returns the newest recreated task of the owner on the node of a client. Otherwise it returns nil, and an
// obstacle unless such a task is on its way.
func ownerFor(s *store.Snapshot, client *api.Task) (owner *api.Task, obstacle string) {
	name := state.HostSettingsOf(client.GetSpec()).NetworkOf
	svc, _ := s.Services.Named(name)
	obstacle = fmt.Sprintf("service %s, whose network it uses, has no task on this node", name)
	if svc == nil {
		return nil, obstacle
	}
	if state.StackStopped(svc.GetSpec()) {
		return nil, fmt.Sprintf("service %s, whose network it uses, is stopped", name)
	}
	for t := range s.TasksOf(svc.GetId()) {
		elsewhere := t.GetNodeId() != "" && t.GetNodeId() != client.GetNodeId()
		if elsewhere || !state.HasHostSettings(t.GetSpec()) || !model.Wanted(t.GetDesiredState()) || hasEnded(t) {
			continue
		}
		obstacle = ""
		if !state.BlockedByHostSettings(t) && (owner == nil || model.ByCreation(t, owner) > 0) {
			owner = t
		}
	}
	// While both are updated, the old client keeps running until the new owner is prepared. It then restarts only once.
	node, _ := s.Nodes.Get(client.GetNodeId())
	replacesTasks := svc.GetUpdateStatus() == nil || model.Updating(svc)
	if owner != nil && fit.Staged(client) && replacesTasks && model.Outdated(svc, owner, node) {
		return nil, ""
	}
	return owner, obstacle
}

// hasEnded reports whether t is gone or over, or its node has been told to stop it.
func hasEnded(t *api.Task) bool {
	return t == nil || model.Terminal(t.GetStatus().GetState()) || !model.Wanted(state.DesiredOnNode(t))
}

// hasLostOwner reports whether t is a wanted client whose network is gone. It would run on with only loopback.
func hasLostOwner(s *store.Snapshot, t *api.Task) bool {
	if state.NetworkOwner(t) == "" || !model.Wanted(t.GetDesiredState()) || hasEnded(t) {
		return false
	}
	owner, _ := s.Tasks.Get(state.NetworkOwner(t))
	return hasEnded(owner)
}

// stoppedWithOwner returns a copy of t that is stopped, so that the orchestrator replaces it.
func stoppedWithOwner(t *api.Task) *api.Task {
	t = model.Shallow(t)
	state.SetStopped(t, state.Stop{Code: state.StopOwnerEnded, Name: state.HostSettingsOf(t.GetSpec()).NetworkOf})
	return t
}

// start has the node start a client, and follows it until it is healthy. The engine does not wait for the health check of
// a container that runs already, so it gets the task only then.
func (m *machine) start(ctx context.Context, t, owner *api.Task) {
	settings := state.HostSettingsOf(t.GetSpec())
	request := &skep.ClientStart{Name: containerName(t), NetworkOf: containerName(owner), AfterHealthy: settings.AfterHealthy}
	reply, err := send(ctx, m.Ask, m.current(), &skep.NodeHostRequest{Step: &skep.NodeHostRequest_Start{Start: request}}, stepTimeout)
	if err != nil {
		m.noteFailure(ctx, t, err)
		return
	}
	m.edit(ctx, t, func(t *api.Task) {
		t.Status.Err = ""
		if reply.GetContainerId() != "" {
			container := &api.ContainerStatus{ContainerId: reply.GetContainerId(), ExitCode: reply.GetExitCode()}
			t.Status.RuntimeStatus = &api.TaskStatus_Container{Container: container}
		}
		switch reached := reply.GetClient(); {
		case reply.GetRefusal() != "":
			setState(t, api.TaskState_FAILED, "starting", "starting container failed: "+reply.GetRefusal())
		case reached == skep.NodeHostReply_WAITING && settings.AfterHealthy:
			t.Status.Message = "waiting for " + settings.NetworkOf + " to become healthy"
		case reached == skep.NodeHostReply_WAITING:
			t.Status.Message = "waiting for " + settings.NetworkOf + " to start"
		case reached == skep.NodeHostReply_EXITED:
			setState(t, api.TaskState_FAILED, "starting", fmt.Sprintf("task: non-zero exit (%d)", reply.GetExitCode()))
		case reached == skep.NodeHostReply_UNHEALTHY:
			setState(t, api.TaskState_FAILED, "starting", state.UnhealthyError)
		case reached == skep.NodeHostReply_STARTED:
			state.SetHostApplied(t)
		case t.Status.State == api.TaskState_READY:
			setState(t, api.TaskState_STARTING, "starting", "")
		}
	})
}
