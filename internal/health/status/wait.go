package status

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/fencing"
	"skep/internal/service/converge"
	"skep/internal/service/describe"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

// waitOf describes the wait for the oldest of the tasks that have come furthest without being ready, or returns nil.
func waitOf(s *store.Snapshot, svc *api.Service) *skep.Wait {
	var awaited *api.Task
	for t := range s.TasksOf(svc.GetId()) {
		reached := t.GetStatus().GetState()
		if !model.Wanted(t.GetDesiredState()) || reached >= api.TaskState_RUNNING {
			continue
		}
		if awaited == nil || cmp.Or(cmp.Compare(awaited.GetStatus().GetState(), reached), model.ByCreation(t, awaited)) < 0 {
			awaited = t
		}
	}
	if awaited == nil {
		return nil
	}
	w := &skep.Wait{Text: describe.TaskName(awaited) + ": " + waitText(awaited)}
	if slices.ContainsFunc(orchestrator.Before(s, awaited), fencing.Held) {
		w.Text = describe.TaskName(awaited) + ": it was stopped with 'docker stop', and waits for 'docker start' or 'swarmctl start'"
		return w
	}
	if old := runningAgainBefore(s, awaited); old != nil {
		w.Text = describe.TaskName(awaited) + ": waiting for the container " + model.TaskName(old) + ", which was started again, to stop"
		return w
	}
	if awaited.GetStatus().GetState() == api.TaskState_STARTING {
		w.TaskId = awaited.GetId()
	}
	if deadline := givesUpAt(svc, awaited); !deadline.IsZero() {
		w.Deadline = timestamppb.New(deadline)
	}
	return w
}

// runningAgainBefore returns the ended task whose container keeps t from starting, or nil.
func runningAgainBefore(s *store.Snapshot, t *api.Task) *api.Task {
	if t.GetDesiredState() > api.TaskState_READY {
		return nil
	}
	for _, other := range orchestrator.Before(s, t) {
		if c := state.EndedContainerOf(other); c.RunsAgain && c.BlocksSlot {
			return other
		}
	}
	return nil
}

// showAwaitedProxy names the proxy for which an update waits. No limit of the new task runs meanwhile.
func showAwaitedProxy(c *skep.ServiceConvergence, s *store.Snapshot, svc *api.Service) {
	if c.State != skep.ServiceConvergence_PROGRESSING {
		return
	}
	for t := range s.TasksOf(svc.GetId()) {
		if check := state.RouteCheckOf(t); check.State == state.RouteAwaited {
			c.Reason, c.Wait = "the old task serves until "+check.Proxy+" uses the new route, for two minutes at most", nil
		}
	}
}

// waitText says what a task that is not running yet waits for.
func waitText(t *api.Task) string {
	switch status := t.GetStatus(); {
	case status.GetState() < api.TaskState_ASSIGNED:
		return "waiting for a node"
	case state.BlockedOnHost(t), claims.AwaitsDisk(t):
		return status.GetErr()
	case state.AwaitsHostSettings(t) && state.HostSettingsOf(t.GetSpec()).NetworkOf != "":
		return "waiting for the network of " + state.HostSettingsOf(t.GetSpec()).NetworkOf
	case state.AwaitsHostSettings(t), state.BlockedByHostSettings(t) && status.GetState() == api.TaskState_READY:
		return status.GetMessage()
	case state.DueForFiles(t):
		return "waiting for swarmd to give it the files of its last container"
	case status.GetState() == api.TaskState_PREPARING && t.GetSpec().GetContainer() != nil:
		return "preparing its image and container"
	case status.GetState() < api.TaskState_READY:
		return "waiting for its node to prepare it"
	case status.GetState() == api.TaskState_READY:
		return "ready to start"
	case converge.AwaitsCheck(t) && state.WaitOf(t).Since.IsZero(): // later, the leader writes the message
		return "waiting for its health check"
	default:
		return cmp.Or(status.GetMessage(), "starting")
	}
}

// givesUpAt estimates when t fails unless it becomes ready. It returns the zero time if it knows no limit.
func givesUpAt(svc *api.Service, t *api.Task) time.Time {
	killed := killedAt(t)
	if !model.Updating(svc) || converge.TimedByLeader(svc, t) {
		return killed
	}
	late := t.GetMeta().GetCreatedAt().AsTime().Add(stopdelay.StartDeadline(svc, t))
	if killed.IsZero() || late.Before(killed) {
		return late
	}
	return killed
}

// killedAt estimates when the leader or its engine gives up on the starting task t, or returns the zero time.
func killedAt(t *api.Task) time.Time {
	if state.KeptStarting(t) || state.LeaderTimesCheck(t) {
		return state.WaitOf(t).Deadline
	}
	check := t.GetSpec().GetContainer().GetHealthcheck()
	if check == nil || t.GetStatus().GetState() != api.TaskState_STARTING {
		return time.Time{}
	}
	return model.StateChangedAt(t).Add(check.GetStartPeriod().AsDuration()).Add(state.RetryTime(check))
}
