package readiness

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// maxSilence is how long a task waits for a node that does not list its sockets. It covers a change of the leader.
const maxSilence = 15 * time.Second

// finding begins the part of a status message that says what the task's node has listed.
const finding = "; it listens "

// reading is what the leader knows about the sockets of a task.
type reading struct {
	// sockets is nil if the node did not list them, and silence is then how long it has failed to.
	sockets *skep.TaskSockets
	silence time.Duration
	proxies []site.Proxy
}

// apply returns the changed copy of t, or nil. t is nil if it was deleted.
func (r reading) apply(s *store.Snapshot, t *api.Task, now time.Time) *api.Task {
	service, _ := s.Services.Get(t.GetServiceId())
	svc, isServer := serverOf(s, service)
	answers := isServer && svc.CanAnswer(t, r.sockets, r.proxies)
	if !state.KeptStarting(t) {
		if !answers || state.Listens(t) {
			return nil
		}
		t = model.Shallow(t)
		state.SetListens(t)
		return t
	}
	switch {
	case !model.Wanted(t.GetDesiredState()):
		return nil
	case answers, !isServer, svc.ServingPorts(t) == "":
		return released(t, now)
	case svc.CanAnswerSome(t, r.sockets, r.proxies) && isRestart(svc, t): // one closed port must not keep the others down
		return released(t, now)
	case r.sockets != nil:
		return withMessage(t, state.AwaitingPort+svc.ServingPorts(t)+finding+where(site.Listening(r.sockets)))
	case r.silence >= maxSilence && mayReleaseUnseen(s, svc, t):
		return released(t, now)
	}
	return nil
}

// isRestart reports whether t is judged by no update, and displaces no running task.
func isRestart(svc site.Service, t *api.Task) bool {
	sameSlot := func(o *api.Task) bool {
		return o.GetSlot() == t.GetSlot() && (t.GetSlot() > 0 || o.GetNodeId() == t.GetNodeId())
	}
	return !model.Updating(svc.Service) && !slices.ContainsFunc(svc.Tasks, sameSlot)
}

// mayReleaseUnseen reports whether t counts as ready although its sockets cannot be read. A task that was last seen
// not to listen must not take requests from one that runs.
func mayReleaseUnseen(s *store.Snapshot, svc site.Service, t *api.Task) bool {
	if engine, _ := s.Nodes.Get(t.GetNodeId()); engine.GetStatus().GetState() != api.NodeStatus_READY {
		return false
	}
	wasRead := strings.Contains(t.GetStatus().GetMessage(), finding)
	return !wasRead || !slices.ContainsFunc(svc.Tasks, state.Listens)
}

func where(listening []string) string {
	if len(listening) == 0 {
		return "on no port"
	}
	return "only on " + strings.Join(listening, ", ")
}

// withMessage keeps the times of the status, from which an update's deadline runs. It returns nil if nothing changes.
func withMessage(t *api.Task, message string) *api.Task {
	if t.GetStatus().GetMessage() == message {
		return nil
	}
	t = model.Shallow(t)
	t.Status = model.Shallow(t.Status)
	t.Status.Message = message
	return t
}

// released returns t as RUNNING from now on. The time by its node's clock advances too, so that the wait does not
// count towards an update's monitor period.
func released(t *api.Task, now time.Time) *api.Task {
	waited := max(now.Sub(model.StateChangedAt(t)), 0)
	t = withMessage(t, "started")
	t.Status.State = api.TaskState_RUNNING
	t.Status.Timestamp = timestamppb.New(t.Status.GetTimestamp().AsTime().Add(waited))
	t.Status.AppliedAt = timestamppb.New(now)
	return t
}
