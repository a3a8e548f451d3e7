package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/service/converge"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
)

const (
	maxExplained = 20 // tasks, and nodes without a task, per service
	maxAttempts  = 5
	maxNearest   = 3
)

// Explainer explains the tasks and services of one snapshot.
type Explainer struct {
	now      time.Time
	snapshot *store.Snapshot
	// reporter is called only for pending tasks, because building one scans the whole cluster.
	reporter func() *scheduler.Reporter
	// claims builds the index when the first task needs it.
	claims func() *claims.Index
}

// New returns an Explainer for snapshot s at time now.
func New(now time.Time, s *store.Snapshot) *Explainer {
	return &Explainer{
		now: now, snapshot: s,
		reporter: sync.OnceValue(func() *scheduler.Reporter { return scheduler.NewReporter(s) }),
		claims:   sync.OnceValue(func() *claims.Index { return claims.NewIndex(s) }),
	}
}

func nearest(misses []scheduler.Miss, limit int) []*skep.NearMiss {
	var out []*skep.NearMiss
	for _, m := range misses[:min(len(misses), limit)] {
		out = append(out, &skep.NearMiss{NodeId: pair.ID(m.Node), Hostname: m.Node.GetDescription().GetHostname(), Lacks: m.Lacks})
	}
	return out
}

// Task explains the state of t.
func (x *Explainer) Task(t *api.Task) *skep.TaskExplanation {
	now, s, reporter := x.now, x.snapshot, x.reporter
	e := &skep.TaskExplanation{TaskId: t.GetId(), Name: model.TaskName(t), Since: timestamppb.New(model.StateChangedAt(t))}
	for _, o := range slices.Backward(orchestrator.Before(s, t)) {
		if model.Terminal(o.GetStatus().GetState()) && len(e.Attempts) < maxAttempts {
			e.Attempts = append(e.Attempts, attempt(o))
		}
	}
	node, known := s.Nodes.Get(t.GetNodeId())
	down := t.GetNodeId() != "" && (!known || node.GetStatus().GetState() == api.NodeStatus_DOWN)
	name := cmp.Or(node.GetDescription().GetHostname(), t.GetNodeId())
	set := func(cause skep.TaskExplanation_Cause, next, verdict string, args ...any) {
		e.Cause, e.Next, e.Verdict = cause, next, fmt.Sprintf(verdict, args...)
	}
	withdrawn := state.Withdrawn(t)
	switch state := t.GetStatus().GetState(); {
	case model.Terminal(state):
		explainEnd(now, s, t, e)
	case withdrawn && !down:
		set(skep.TaskExplanation_STOPPED, "",
			"The task serves until its stop delay is over, and then stops: %s.", model.StopCause(t))
	case t.GetDesiredState() > api.TaskState_COMPLETE:
		set(skep.TaskExplanation_STOPPED, "", "The task is being stopped: %s.", model.StopCause(t))
	case down && model.Disconnected(t):
		explainDisconnected(now, s, x.claims(), t, e, name)
	case down:
		set(skep.TaskExplanation_NODE_DOWN, "restart "+name+", or wait for its tasks to be rescheduled", "Node %s is down, so the task's state is unknown.", name)
	case state == api.TaskState_RUNNING:
		set(skep.TaskExplanation_NONE, "", "The task is running on %s.", name)
		explainMove(now, s, t, e)
	case state == api.TaskState_NEW:
		set(skep.TaskExplanation_NETWORK, "", "The task is waiting for the allocator: %s.", cmp.Or(t.GetStatus().GetErr(), "queued"))
	case claims.AwaitsDisk(t):
		reason, remedy := claims.AwaitedDisk(t)
		set(skep.TaskExplanation_LOCAL_DATA, remedy, "The task is waiting for its data: %s.", reason)
	case state <= api.TaskState_READY && x.explainWriter(t, e):
	case state == api.TaskState_PENDING && x.explainMachine(t, e):
	case state == api.TaskState_PENDING && explainLocalData(now, s, x.claims(), t, e, reporter()):
	case state == api.TaskState_PENDING:
		explainPlacement(s, t, e, reporter().On(t))
		if fit.LacksEngine(model.RuntimeOf(t.GetSpec()), s.Nodes.All()) {
			e.Verdict = "The task needs a Docker Engine, but " + fit.NoEngine + "."
		}
	case explainWait(now, s, t, e), explainVolumes(s, t, e, name):
	case pair.MachineOf(s.Nodes.Get, node).EngineStopping():
		set(skep.TaskExplanation_STARTING, "", "The Docker Engine of node %s is stopping. The task starts once it has restarted.", name)
	default:
		explainStart(t, e, name)
	}
	explainMissingPath(s, t, e)
	explainContainer(s, t, e, name)
	return e
}

// explainEnd explains a task in a terminal state.
func explainEnd(now time.Time, s *store.Snapshot, t *api.Task, e *skep.TaskExplanation) {
	svc, _ := s.Services.Get(t.GetServiceId())
	name := store.NameOf(svc)
	restartsAlways := svc.GetSpec().GetTask().GetRestart() == nil || svc.Spec.Task.Restart.Condition == api.RestartPolicy_ANY
	finished := t.GetStatus().GetState() == api.TaskState_COMPLETE && !restartsAlways && !state.Unhealthy(t)
	failed := !finished && state.StopText(t) == ""
	e.Cause, e.Verdict = skep.TaskExplanation_ENDED, fmt.Sprintf("The task has exited: %s.", outcome(attempt(t)))
	switch {
	case failed && model.UpdatePaused(svc) && t.GetSpecVersion().GetIndex() == svc.GetSpecVersion().GetIndex():
		e.Cause = skep.TaskExplanation_UPDATE_PAUSED
		e.Verdict += " The update that created it is paused."
		e.Next = PausedUpdateAdvice(s, svc)
	case orchestrator.GivenUp(s, t):
		e.Cause = skep.TaskExplanation_GIVEN_UP
		e.Verdict += " The restart policy allows no further attempt."
		e.Next = fmt.Sprintf("retry with 'swarmctl service restart %s'", name)
		if model.Job(svc.GetSpec()) {
			e.Next = fmt.Sprintf("retry with 'swarmctl job run %s'", name)
		} else if state.NoRestart(svc.GetSpec()) {
			e.Next += "; to have it restarted after every failure, give it 'restart: on-failure'"
		}
	case !restartsAlways && slices.Contains(exitedServers(s, svc), t):
		e.Cause = skep.TaskExplanation_GIVEN_UP
		e.Verdict += " The restart policy does not restart a task that exits with status 0."
		e.Next = fmt.Sprintf("keep it running with 'swarmctl service update %s --restart-condition any'; "+
			"if it is meant to exit, run it as a job", name)
	default:
		explainWait(now, s, t, e) // the node may have rejected the task during the restart delay
	}
}

// explainWait explains a task whose start is being held back. It returns false for other tasks.
func explainWait(now time.Time, s *store.Snapshot, t *api.Task, e *skep.TaskExplanation) bool {
	other, until := orchestrator.Waits(s, t, now)
	switch {
	case state.BlockedOnHost(t):
		e.Cause, e.Verdict = skep.TaskExplanation_STARTING, fmt.Sprintf("The task cannot start yet: %s.", t.GetStatus().GetErr())
	case state.EndedContainerOf(other).Held:
		e.Cause = skep.TaskExplanation_PREDECESSOR
		e.Verdict = fmt.Sprintf("Its predecessor %s was stopped with 'docker stop', and the task is waiting for 'docker start' or 'swarmctl start'.", other.GetId())
	case other != nil && state.EndedContainerOf(other).RunsAgain:
		e.Cause = skep.TaskExplanation_PREDECESSOR
		e.Verdict = fmt.Sprintf("The container of its predecessor %s was started again, and the task is waiting for it to stop.", other.GetId())
	case other != nil && state.EndedContainerOf(other).BlocksSlot:
		e.Cause = skep.TaskExplanation_PREDECESSOR
		e.Verdict = fmt.Sprintf("The task is waiting up to 15 seconds for swarmd to confirm that its predecessor %s cannot start again.", other.GetId())
	case other != nil:
		e.Cause = skep.TaskExplanation_PREDECESSOR
		e.Verdict = fmt.Sprintf("The task is waiting for its predecessor %s to stop.", other.GetId())
	case !until.IsZero():
		last := attempt(t)
		if !model.Terminal(t.GetStatus().GetState()) && len(e.Attempts) > 0 {
			last = e.Attempts[0]
		}
		e.Cause, e.NextTry = skep.TaskExplanation_RESTART_DELAY, timestamppb.New(until)
		e.Verdict = fmt.Sprintf("The last attempt exited (%s); the next attempt is in %s.", outcome(last), until.Sub(now).Round(time.Second))
		if svc, _ := s.Services.Get(t.GetServiceId()); model.UpdatePaused(svc) {
			e.Next = PausedUpdateAdvice(s, svc)
		}
	case t.GetStatus().GetState() == api.TaskState_ASSIGNED && t.GetStatus().GetErr() != "":
		e.Cause, e.Verdict = skep.TaskExplanation_SECRET, fmt.Sprintf("The task cannot start: %s.", t.GetStatus().GetErr())
	default:
		return false
	}
	return true
}

// explainStart explains a task that its node is starting.
func explainStart(t *api.Task, e *skep.TaskExplanation, node string) {
	status := t.GetStatus()
	e.Cause = skep.TaskExplanation_STARTING
	e.Verdict = fmt.Sprintf("Node %s is starting the task: %s.", node, cmp.Or(status.GetErr(), status.GetMessage(), strings.ToLower(status.GetState().String())))
	if state.DueForFiles(t) && status.GetErr() == "" {
		e.Verdict = fmt.Sprintf("The task is waiting for swarmd on node %s to give it the files of its last container.", node)
	}
	if converge.AwaitsCheck(t) && state.WaitOf(t).Since.IsZero() && status.GetErr() == "" {
		e.Verdict = fmt.Sprintf("Node %s has started the task and is waiting for its health check.", node)
	}
}

// explainPlacement explains a pending task.
func explainPlacement(s *store.Snapshot, t *api.Task, e *skep.TaskExplanation, r scheduler.Report) {
	e.Cause, e.Nodes = skep.TaskExplanation_NO_NODE, uint32(r.Nodes)
	for _, reason := range r.Reasons {
		e.Exclusions = append(e.Exclusions, &skep.Exclusion{Text: reason.Text, Nodes: uint32(reason.Nodes), Alone: uint32(reason.Alone)})
	}
	e.Nearest = nearest(r.Misses, maxNearest)
	switch {
	case r.Fits > 0:
		e.Verdict = "The task is about to be scheduled."
	case r.Nodes == 0:
		e.Verdict, e.Next = "There are no nodes to run the task.", "add a node with 'swarmctl node add ssh://USER@HOST'"
	default:
		e.Verdict = fmt.Sprintf("None of the %d nodes can run the task.", r.Nodes)
		if r.Nodes == 1 {
			e.Verdict = "The only node cannot run the task."
		}
		near := e.Nearest[0]
		name := cmp.Or(near.Hostname, near.NodeId)
		e.Next = fmt.Sprintf("check node %s, which %s", name, strings.Join(near.Lacks, ", and "))
		if t.GetNodeId() != "" {
			e.Verdict, e.Next = fmt.Sprintf("Node %s cannot run the task.", name), ""
		}
		if is := r.Misses[0].Node; len(near.Lacks) == 1 && is.GetStatus().GetState() == api.NodeStatus_READY && is.GetSpec().GetAvailability() != api.NodeSpec_ACTIVE {
			e.Next = fmt.Sprintf("activate the node with 'swarmctl node activate %s'", pair.Ref(s.Nodes.All(), is))
		}
		if closest := r.Misses[0].Node; len(near.Lacks) == 1 && pair.MachineOf(s.Nodes.Get, closest).OnlyEngineDown() {
			e.Next = StartDocker(pair.MachineOf(s.Nodes.Get, closest))
		}
		svc, _ := s.Services.Get(t.GetServiceId())
		e.Next = cmp.Or(adviceForRemovedPin(s, svc), placement.PlatformAdvice(s, svc.GetSpec(), nil), e.Next)
	}
}

// outcome formats an attempt's final state and error.
func outcome(a *skep.Attempt) string {
	if a.Error == "" {
		return a.State
	}
	return a.State + ", " + a.Error
}

func attempt(t *api.Task) *skep.Attempt {
	return &skep.Attempt{
		TaskId: t.GetId(), NodeId: t.GetNodeId(), EndedAt: timestamppb.New(model.StateChangedAt(t)),
		State: strings.ToLower(t.GetStatus().GetState().String()), Error: model.TaskCause(t),
	}
}
