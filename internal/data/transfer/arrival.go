package transfer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	// StartTimeout limits each phase after the claims have moved. The policy of the services applies again afterwards.
	StartTimeout = 10 * time.Minute
	// failTimeout is how long the tasks may fail on their moved or restored data, as while a service that they need starts.
	failTimeout = time.Minute
	// probation is how long a task must run on its moved or restored data. One that cannot use the data is reported as
	// running too, until it exits. crashProbation replaces it for a task whose predecessor has exited.
	probation, crashProbation = 5 * time.Second, 30 * time.Second
	// scriptDelay is the shortest restart delay that marks a periodic script. With a shorter one, the status of the
	// service is Failed within failTimeout.
	scriptDelay = 30 * time.Second
)

// Wait is what an operation waits for after its claims have moved. The zero value is nothing.
type Wait struct {
	Text string
	// Failing means that it seems to have failed.
	Failing bool
}

// Over reports whether to stop waiting in a phase that began at since, and if w is not zero, why that is a failure.
func (w Wait) Over(d *Deadlines, since time.Time) (failure string, over bool) {
	switch {
	case w.Text == "", w.Failing && d.Expired(since, failTimeout):
		return w.Text, true
	case d.Expired(since, StartTimeout):
		return fmt.Sprintf("%s after %v", w.Text, StartTimeout), true
	}
	return "", false
}

// Unconfirmed waits for the destination to mark the volumes of some claims.
func Unconfirmed(s *store.Snapshot, to *skep.MoveEndpoint, claimed []*skep.VolumeClaim) Wait {
	x := claims.NewIndex(s)
	for _, c := range claimed {
		if !x.Marked(c) {
			return Wait{Text: fmt.Sprintf("node %s has not confirmed %s", to.Hostname, claims.DataName(c.Volume))}
		}
	}
	return Wait{}
}

// Arrival judges the tasks that an operation has let start on its destination.
type Arrival struct {
	To *skep.MoveEndpoint
	// Since is when they were allowed to start.
	Since time.Time
	// Claims holds the claims to the data on the destination. Other replicas of their services have other data.
	Claims []*skep.VolumeClaim
	// Services names the users of the data, and Mounts reports whether a task mounts it. They find the users
	// without a claim, and are both optional.
	Services []string
	Mounts   func(*api.Task) bool
	// Repairs is set for a restore, which must make a replica run. A move only must not leave it worse than it was.
	Repairs bool
}

// Wait returns the worst that is true of the replicas that use the data.
func (a Arrival) Wait(s *store.Snapshot, d *Deadlines) Wait {
	var first Wait
	for _, name := range a.serviceNames() {
		svc, exists := s.Services.Named(name)
		if !exists || model.Job(svc.GetSpec()) {
			continue
		}
		if state.StackStopped(svc.GetSpec()) {
			continue // it stays stopped, and its last task may have failed on the replaced data
		}
		for _, tasks := range a.replicas(s, svc) {
			w := a.judge(svc, tasks, d)
			if w.Failing {
				return w
			}
			first = cmp.Or(first, w)
		}
	}
	return first
}

func (a Arrival) serviceNames() []string {
	names := slices.Clone(a.Services)
	for _, c := range a.Claims {
		names = append(names, c.Service)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// replicas returns the tasks of each replica of svc that uses the data, oldest first.
func (a Arrival) replicas(s *store.Snapshot, svc *api.Service) [][]*api.Task {
	bySlot := map[uint64][]*api.Task{}
	for _, t := range slices.SortedFunc(s.TasksOf(svc.Id), model.ByCreation) {
		elsewhere := model.IsGlobal(svc.Spec) && t.GetNodeId() != a.To.NodeId
		if !elsewhere && t.GetDesiredState() != api.TaskState_REMOVE {
			bySlot[t.GetSlot()] = append(bySlot[t.GetSlot()], t)
		}
	}
	var claimed []uint64
	for _, c := range a.Claims {
		if c.Service == store.NameOf(svc) {
			claimed = append(claimed, c.Slot)
		}
	}
	var replicas [][]*api.Task
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		tasks := bySlot[slot]
		newest := tasks[len(tasks)-1]
		comesHere := newest.GetNodeId() == "" || newest.GetNodeId() == a.To.NodeId
		if slices.Contains(claimed, slot) || len(claimed) == 0 && comesHere && a.Mounts(newest) {
			replicas = append(replicas, tasks)
		}
	}
	return replicas
}

// judge is [Arrival.Wait] for the tasks of one replica.
func (a Arrival) judge(svc *api.Service, tasks []*api.Task, d *Deadlines) Wait {
	var exits, earlierExits []*api.Task
	var current *api.Task
	for _, t := range tasks {
		switch recent := t.GetNodeId() == a.To.NodeId && model.StateChangedAt(t).After(a.Since); {
		case state.RoutineExit(t) && recent:
			return Wait{} // it has run on the data for longer than any probation
		case model.EndedByItself(t) && recent:
			exits = append(exits, t)
		case model.EndedByItself(t):
			earlierExits = append(earlierExits, t)
		case wanted(t) && !model.Terminal(t.GetStatus().GetState()):
			current = t
		}
	}
	if current.GetStatus().GetState() == api.TaskState_RUNNING {
		return a.judgeRunning(current, len(exits) > 0, d)
	}
	newest := tasks[len(tasks)-1]
	if len(exits) > 0 {
		exit := exits[len(exits)-1]
		// The series of exits began before the operation, and with success.
		didBefore := state.Crashes(exit) >= len(exits) && len(earlierExits) > 0 && completed(earlierExits[len(earlierExits)-1])
		if completed(exit) && (meantToExit(svc) || didBefore && !a.Repairs) {
			return Wait{}
		}
		return Wait{Text: fmt.Sprintf("%s %s", describe.TaskName(exit), a.describeExit(exit)), Failing: true}
	}
	name, finishedScript := describe.TaskName(newest), completed(newest) && meantToExit(svc)
	switch {
	case current.GetStatus().GetErr() != "":
		return Wait{Text: name + " cannot start: " + model.TaskCause(current), Failing: true}
	case current != nil:
		return Wait{Text: name + " is not running"}
	case a.Repairs && model.EndedByItself(newest) && !finishedScript:
		return Wait{Text: name + " has exited, and its restart policy does not start it again", Failing: true}
	}
	return Wait{}
}

func (a Arrival) judgeRunning(t *api.Task, followsExit bool, d *Deadlines) Wait {
	required := probation
	if followsExit || a.Repairs && state.Crashes(t) > 0 {
		required = crashProbation
	}
	if d.Expired(model.StateChangedAt(t), required) {
		return Wait{}
	}
	return Wait{Text: describe.TaskName(t) + " has only just started"}
}

func (a Arrival) describeExit(t *api.Task) string {
	if completed(t) {
		return "exited with 0 on node " + a.To.Hostname + ", although it is meant to keep running"
	}
	return "failed on node " + a.To.Hostname + ": " + model.TaskCause(t)
}

// meantToExit reports whether the restart policy of svc is that of a script, which runs once or periodically.
func meantToExit(svc *api.Service) bool {
	policy := state.RestartPolicy(svc.GetSpec())
	runsOnce := policy != nil && policy.Condition != api.RestartPolicy_ANY
	return runsOnce || policy.GetDelay().AsDuration() >= scriptDelay
}

func completed(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_COMPLETE }
