package orchestrator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
)

// disruption decides the moves of one service. It holds the state of the service as far as that limits them.
type disruption struct {
	*planner
	svc        *api.Service
	departures []departure // by slot
	minimum    uint64      // see model.MinAvailable
	available  uint64      // slots with a running task
	handovers  uint64      // departures that have a replacement
	starting   uint64      // slots with no running task, unless no node can run one
	failing    *api.Task   // the last exit in the lowest starting slot that is being restarted, or nil
}

// departure is a running task that is marked to move or is on a drained node.
type departure struct {
	model.Move
	slot  slotID
	task  *api.Task
	next  *api.Task   // its wanted replacement, or nil
	tasks []*api.Task // of the slot, oldest first
}

// survey computes the disruption of a service from all of its tasks.
func (p *planner) survey(svc *api.Service) *disruption {
	d := &disruption{planner: p, svc: svc, minimum: model.MinAvailable(svc, p.fullSize(svc))}
	for at, tasks := range p.slotsOf(svc) {
		slot := p.read(tasks)
		live := p.withoutKept(svc, slot.live)
		available := func(t *api.Task) bool {
			return p.serving(t) && (!at.pinned() || belongsOn(svc, p.nodeOf(t), true))
		}
		switch {
		case len(live) == 0:
			continue
		case slices.ContainsFunc(live, available):
			d.available++
		case !unplaceable(live[0]), slices.ContainsFunc(tasks, p.stopping), len(model.VolumeMounts(live[0].GetSpec())) > 0:
			d.starting++ // a task is also unplaceable while its volume is being released
			last := lastOccupant(without(tasks, live[0]))
			if endingOf(svc, last).attempt && (d.failing == nil || last.GetSlot() < d.failing.GetSlot()) {
				d.failing = last
			}
		}
		if slot.leaves == stays || slot.running != live[0] || !available(slot.running) {
			continue
		}
		move, _ := model.MoveOf(slot.running)
		d.handovers += uint64(boolToInt(slot.replacement != nil))
		d.departures = append(d.departures, departure{Move: move, slot: at, task: slot.running, next: slot.replacement, tasks: tasks})
	}
	slices.SortFunc(d.departures, func(a, b departure) int { return a.slot.compare(b.slot) })
	return d
}

// withoutKept drops a task that is kept on a down node from the wanted tasks of a slot, because no move
// should wait for it. It stands in for its standby while that is about to be created.
func (p *planner) withoutKept(svc *api.Service, live []*api.Task) []*api.Task {
	if len(live) == 0 || !p.keptOnLostNode(live[0]) {
		return live
	}
	if at, replaced := ReplacedAt(svc, live[0]); len(live) == 1 && replaced && !at.After(p.env.Now) {
		return live
	}
	return live[1:]
}

// fullSize returns the number of tasks that a service has when no node is drained.
func (p *planner) fullSize(svc *api.Service) uint64 {
	size := svc.GetSpec().GetReplicated().GetReplicas()
	if svc.GetSpec().GetGlobal() != nil {
		for n := range p.s.Nodes.All() {
			if !lost(n) && model.Suits(n, svc.GetSpec().GetTask()) {
				size++
			}
		}
	}
	return size
}

// moveStep is the next step of one departure.
type moveStep struct {
	action moveAction
	// reason is why the move waits or is cancelled.
	reason string
	// stop is the stop reason of the task, for actionStop.
	stop state.Stop
	// blocked means that the wait may last until the deadline.
	blocked bool
	// retry is when a failed replacement is tried again or a wait for dependents ends, or zero.
	retry time.Time
}

type moveAction uint8

const (
	actionWait    moveAction = iota
	actionMark               // store the deadline of a drain
	actionCancel             // leave the task where it is
	actionPrepare            // create the replacement beside the task
	actionStop               // stop the task; its replacement starts afterwards
)

// decide returns the next step of m.
func (d *disruption) decide(m departure) moveStep {
	drain, expired := drained(d.nodeOf(m.task)), !m.Deadline.After(d.env.Now)
	switch {
	case drain && !draining(m.task):
		return moveStep{action: actionMark}
	case drain && m.Deadline.IsZero():
		return moveStep{action: actionStop, stop: d.moveReason(m.task, m.Move, state.Forced)}
	case drain:
		if step, waits := d.awaitDependents(m); waits {
			return step
		}
		if expired {
			return moveStep{action: actionStop, stop: d.moveReason(m.task, m.Move, state.AtDeadline)}
		}
		if reason := d.awaitedStage(m); reason != "" {
			return moveStep{reason: reason}
		}
	case m.Target == "":
		return moveStep{action: actionCancel} // the node is no longer drained
	case expired:
		return moveStep{action: actionCancel, reason: "the deadline passed"}
	case updateUnfinished(d.svc), model.Outdated(d.svc, m.task, d.nodeOf(m.task)):
		return moveStep{action: actionCancel, reason: "the service was updated"}
	case !d.acceptsTasks(key{slot: slotID{node: m.Target}}):
		return moveStep{action: actionCancel, reason: "node " + d.nodeName(m.Target) + " is no longer available"}
	}
	switch {
	case m.slot.pinned():
		return d.stopIfAvailable(m, actionStop)
	case d.moveOverlaps(d.svc, m.task):
		return d.decideStartFirst(m)
	}
	return d.decideStopFirst(m)
}

func (d *disruption) decideStartFirst(m departure) moveStep {
	if m.next != nil {
		return d.awaitReplacement(m.next)
	}
	if step, waits := d.awaitRetry(m); waits {
		return step
	}
	if d.exceedsParallelism(d.handovers) {
		return d.awaitTurn()
	}
	return moveStep{action: actionPrepare}
}

// awaitRetry applies the restart policy to a drain whose last replacement has failed.
func (d *disruption) awaitRetry(m departure) (_ moveStep, waits bool) {
	last := lastOccupant(m.tasks)
	if m.Target != "" || !endingOf(d.svc, last).attempt {
		return moveStep{}, false
	}
	step := moveStep{reason: "its replacement exited: " + exitText(last), blocked: true}
	if !model.Outdated(d.svc, last, d.nodeOf(last)) && !mayRestart(d.svc, last, without(m.tasks, last)) {
		return step, true
	}
	step.retry = d.past(model.StateChangedAt(last)).Add(model.RestartDelay(d.svc, last))
	return step, step.retry.After(d.env.Now)
}

// preparesFirst reports whether another node pulls the image of m and creates its container before the task stops.
func (d *disruption) preparesFirst(m departure) bool {
	if m.Target != "" {
		return true
	}
	// The other node would create an empty volume while the data is still in use, and before a record says that it is left behind.
	hasLocalData := len(d.claims.Homes(d.s, m.task)) > 0
	if hasLocalData {
		return false
	}
	return shouldReplace(d.svc, m.task, nil) && !d.irreplaceable(m.task) && !d.tiedToNode(d.svc, m.task)
}

// awaitsPreparation reports whether the replacement of m has yet to become ready to start. A drain does not wait for one
// that lacks a node for another reason than its image: the stop may be what makes room.
func (d *disruption) awaitsPreparation(m departure) bool {
	next := m.next
	if next.GetDesiredState() != api.TaskState_READY {
		return true
	}
	if m.Target == "" && unplaceable(next) && !fit.Staged(next) {
		return d.awaitsImage(next.GetSpec())
	}
	return next.GetStatus().GetState() != api.TaskState_READY || !d.mayStay(d.s, d.nodeOf(next), next)
}

// decideStopFirst has another node prepare the replacement, if one can, so that the task does not stop in vain.
func (d *disruption) decideStopFirst(m departure) moveStep {
	busy, action := d.starting, actionStop
	if m.next != nil && d.awaitsPreparation(m) {
		return d.awaitReplacement(m.next)
	}
	if m.next == nil && d.preparesFirst(m) {
		if step, waits := d.awaitRetry(m); waits {
			return step
		}
		busy, action = busy+d.handovers, actionPrepare
	}
	// The users of a single-node volume must all stop before any of them can start elsewhere.
	if _, shared := d.volumeTies(m.task); !shared && d.exceedsParallelism(busy) {
		step := d.awaitTurn()
		if d.failing != nil {
			step.reason, step.blocked = step.reason+", but "+slotName(d.svc, d.failing)+" exited: "+exitText(d.failing), true
		}
		return step
	}
	return d.stopIfAvailable(m, action)
}

// stopIfAvailable returns a step with the given action if the service can spare the task of m.
func (d *disruption) stopIfAvailable(m departure, action moveAction) moveStep {
	if d.available <= d.minimum {
		return moveStep{reason: belowMinimum(d.available, d.minimum), blocked: d.starting == 0}
	}
	return moveStep{action: action, stop: d.moveReason(m.task, m.Move, state.Orderly)}
}

func belowMinimum(available, minimum uint64) string {
	return fmt.Sprintf("stopping it would leave %d running, and %s is %d", available-1, state.MinAvailableLabel, minimum)
}

func (d *disruption) exceedsParallelism(busy uint64) bool {
	limit := model.MoveRules(d.svc).GetParallelism()
	return limit > 0 && busy >= limit
}

func (d *disruption) awaitTurn() moveStep {
	return moveStep{reason: fmt.Sprintf("other replicas must start first (update parallelism is %d)", model.MoveRules(d.svc).GetParallelism())}
}

// awaitReplacement describes the wait for a replacement that is not running yet.
func (p *planner) awaitReplacement(next *api.Task) moveStep {
	switch {
	case next.GetStatus().GetErr() != "":
		return moveStep{reason: "its replacement cannot start: " + next.GetStatus().GetErr(), blocked: true}
	case !assigned(next):
		return moveStep{reason: "its replacement is being scheduled"}
	}
	return moveStep{reason: "its replacement is starting on " + p.nodeName(next.GetNodeId())}
}

// exitText returns the error of a task that exited, or else its state.
func exitText(t *api.Task) string {
	return cmp.Or(t.GetStatus().GetErr(), strings.ToLower(t.GetStatus().GetState().String()))
}
