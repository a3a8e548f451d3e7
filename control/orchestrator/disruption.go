package orchestrator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// disruption is the state of a service as far as it limits moves.
type disruption struct {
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
	slots := map[slotID][]*api.Task{}
	for t := range p.s.TasksOf(svc.GetId()) {
		at := p.view.slotOf(t)
		slots[at] = append(slots[at], t)
	}
	d := &disruption{svc: svc, minimum: model.MinAvailable(svc, p.fullSize(svc))}
	for at, tasks := range slots {
		slices.SortFunc(tasks, model.ByCreation)
		live := p.withoutKept(svc, slices.DeleteFunc(slices.Clone(tasks), func(t *api.Task) bool { return !wanted(t) }))
		available := func(t *api.Task) bool {
			return p.serving(t) && !lost(p.nodeOf(t)) && (at.node == "" || model.Suits(p.nodeOf(t), svc.GetSpec().GetTask()))
		}
		switch {
		case len(live) == 0:
			continue
		case slices.ContainsFunc(live, available):
			d.available++
		case !unplaceable(live[0]), slices.ContainsFunc(tasks, p.stopping), len(model.VolumeMounts(live[0].GetSpec())) > 0:
			d.starting++ // a task is also unplaceable while its volume is being released
			last := lastOccupant(without(tasks, live[0]))
			if model.EndedByItself(last) && (d.failing == nil || last.GetSlot() < d.failing.GetSlot()) {
				d.failing = last
			}
		}
		move, marked := model.MoveOf(live[0])
		if departs := marked || drained(p.nodeOf(live[0])); !departs || !available(live[0]) {
			continue
		}
		m := departure{Move: move, slot: at, task: live[0], tasks: tasks}
		if len(live) > 1 {
			m.next = live[len(live)-1]
			d.handovers++
		}
		d.departures = append(d.departures, m)
	}
	slices.SortFunc(d.departures, func(a, b departure) int { return a.slot.compare(b.slot) })
	return d
}

// withoutKept drops a task that is kept on a down node from the wanted tasks of a slot, because no move
// should wait for it. It stands in for its standby while that is about to be created.
func (p *planner) withoutKept(svc *api.Service, live []*api.Task) []*api.Task {
	if len(live) == 0 || !model.Disconnected(live[0]) || !lost(p.nodeOf(live[0])) {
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
	// retry is when a failed replacement is tried again, or zero.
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
func (p *planner) decide(d *disruption, m departure) moveStep {
	drain, expired := drained(p.nodeOf(m.task)), !m.Deadline.After(p.env.Now)
	switch {
	case drain && !draining(m.task):
		return moveStep{action: actionMark}
	case drain && m.Deadline.IsZero():
		return moveStep{action: actionStop, stop: p.moveReason(m.task, m.Move, state.Forced)}
	case drain && expired:
		return moveStep{action: actionStop, stop: p.moveReason(m.task, m.Move, state.AtDeadline)}
	case drain:
	case m.Target == "":
		return moveStep{action: actionCancel} // the node is no longer drained
	case expired:
		return moveStep{action: actionCancel, reason: "the deadline passed"}
	case model.Updating(d.svc), model.UpdatePaused(d.svc), model.Outdated(d.svc, m.task, p.nodeOf(m.task)):
		return moveStep{action: actionCancel, reason: "the service was updated"}
	case !p.acceptsTasks(key{slot: slotID{node: m.Target}}):
		return moveStep{action: actionCancel, reason: "node " + p.nodeName(m.Target) + " is no longer available"}
	}
	switch {
	case m.slot.node != "":
		if p.hasReplicas(p.nodeOf(m.task)) {
			return moveStep{reason: "global tasks stop after the other tasks of the node"}
		}
		return p.stopIfAvailable(d, m, actionStop)
	case p.startsFirst(d.svc, m.task):
		return p.decideStartFirst(d, m)
	}
	return p.decideStopFirst(d, m)
}

func (p *planner) decideStartFirst(d *disruption, m departure) moveStep {
	if m.next != nil {
		return p.awaitReplacement(m.next)
	}
	if last := lastOccupant(m.tasks); m.Target == "" && model.EndedByItself(last) {
		step := moveStep{reason: "its replacement exited: " + exitText(last), blocked: true}
		if !model.Outdated(d.svc, last, p.nodeOf(last)) && !mayRestart(d.svc, last, without(m.tasks, last)) {
			return step
		}
		step.retry = p.past(model.StateChangedAt(last)).Add(model.RestartDelay(d.svc, last))
		if step.retry.After(p.env.Now) {
			return step
		}
	}
	if d.exceedsParallelism(d.handovers) {
		return d.awaitTurn()
	}
	return moveStep{action: actionPrepare}
}

// decideStopFirst lets a drain stop the task at once. A rebalance first has the target node prepare
// the replacement, so that it stops nothing in vain.
func (p *planner) decideStopFirst(d *disruption, m departure) moveStep {
	busy, action := d.starting, actionStop
	switch {
	case m.next == nil && m.Target != "":
		busy, action = busy+d.handovers, actionPrepare
	case m.next == nil:
	case m.next.GetDesiredState() != api.TaskState_READY, m.next.GetStatus().GetState() != api.TaskState_READY,
		!p.mayStay(p.s, p.nodeOf(m.next), m.next):
		return p.awaitReplacement(m.next)
	}
	// The users of a single-node volume must all stop before any of them can start elsewhere.
	if _, shared := p.volumeTies(m.task); !shared && d.exceedsParallelism(busy) {
		step := d.awaitTurn()
		if d.failing != nil {
			step.reason, step.blocked = step.reason+", but "+slotName(d.svc, d.failing)+" exited: "+exitText(d.failing), true
		}
		return step
	}
	return p.stopIfAvailable(d, m, action)
}

// stopIfAvailable returns a step with the given action if the service can spare the task of m.
func (p *planner) stopIfAvailable(d *disruption, m departure, action moveAction) moveStep {
	if d.available <= d.minimum {
		return moveStep{reason: belowMinimum(d.available, d.minimum), blocked: d.starting == 0}
	}
	return moveStep{action: action, stop: p.moveReason(m.task, m.Move, state.Orderly)}
}

func belowMinimum(available, minimum uint64) string {
	return fmt.Sprintf("stopping it would leave %d running, and %s is %d", available-1, model.MinAvailableLabel, minimum)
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

// startsFirst reports whether the replacement of t starts before t stops. Host ports, reservations and
// per-node limits do not matter, because the two tasks are on different nodes.
func (p *planner) startsFirst(svc *api.Service, t *api.Task) bool {
	return prefersStartFirst(svc, t) && !p.irreplaceable(t)
}

func prefersStartFirst(svc *api.Service, t *api.Task) bool {
	return model.MoveRules(svc).GetOrder() == api.UpdateConfig_START_FIRST && shouldReplace(svc, t, nil)
}

// irreplaceable reports whether t holds a volume or address that no other node can use until t stops.
func (p *planner) irreplaceable(t *api.Task) bool {
	exclusive, shared := p.volumeTies(t)
	return exclusive || shared || hasStaticAddress(t)
}

func hasStaticAddress(t *api.Task) bool {
	return slices.ContainsFunc(t.GetSpec().GetNetworks(), func(n *api.NetworkAttachmentConfig) bool { return len(n.GetAddresses()) > 0 })
}

// volumeTies reports whether t has exclusive use of a volume, and whether it may share a volume that
// only one node can use at a time.
func (p *planner) volumeTies(t *api.Task) (exclusive, shared bool) {
	mounts := model.VolumeMounts(t.GetSpec())
	for _, a := range t.GetVolumes() {
		v, ok := p.s.Volumes.Get(a.GetId())
		writes := slices.ContainsFunc(mounts, func(m model.VolumeMount) bool { return m.Target == a.GetTarget() && !m.ReadOnly })
		switch {
		case !ok:
		case excludesOthers(v, !writes):
			exclusive = true
		case v.GetSpec().GetAccessMode().GetScope() == api.VolumeAccessMode_SINGLE_NODE:
			shared = true
		}
	}
	return exclusive, shared
}

// hasReplicas reports whether the machine of n still runs a task of a service that is not global.
func (p *planner) hasReplicas(n *api.Node) bool {
	return slices.ContainsFunc(p.machineTasks(n), func(t *api.Task) bool {
		svc, ok := p.s.Services.Get(t.GetServiceId())
		return ok && !model.IsGlobal(svc.GetSpec()) && !p.stopped(t)
	})
}

// exitText returns the error of a task that exited, or else its state.
func exitText(t *api.Task) string {
	return cmp.Or(t.GetStatus().GetErr(), strings.ToLower(t.GetStatus().GetState().String()))
}
