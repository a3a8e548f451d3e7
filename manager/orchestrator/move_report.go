package orchestrator

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// MoveReporter describes the moves in one snapshot by the rules that the orchestrator acts on.
type MoveReporter struct {
	p        *planner
	services map[string]*disruption
}

// NewMoveReporter returns a reporter for snapshot s at time now.
func NewMoveReporter(s *store.Snapshot, now time.Time) *MoveReporter {
	o := &orchestrator{view: &view{global: map[string]bool{}}}
	o.claims.Build(s)
	return &MoveReporter{p: &planner{orchestrator: o, env: &loop.Env{Now: now}, s: s}, services: map[string]*disruption{}}
}

// On returns the progress of t in leaving its node, or nil if no drain or rebalance concerns t.
func (r *MoveReporter) On(t *api.Task) *skep.TaskMove {
	p := r.p
	svc, ok := p.s.Services.Get(t.GetServiceId())
	node := p.nodeOf(t)
	move, marked := model.MoveOf(t)
	cancelled := state.MoveCancellation(t)
	// A drain marks only running tasks. It also concerns those that it stops at once, and those of a down node.
	stop := state.StopOf(t)
	stoppedByDrain := stop.Code == state.StopNodeDrained && stop.Manner == state.Orderly
	evicted := drained(node) && t.GetServiceId() != "" && assigned(t) && (!ended(t) || stoppedByDrain)
	if !evicted && (!ok || !marked && cancelled == "") {
		return nil
	}
	p.view.setMode(t.GetServiceId(), svc)
	report := DescribeMove(p.s, t, move.Target)
	report.Movable = r.isMovable(svc, t)
	if !move.Deadline.IsZero() {
		report.Deadline = timestamppb.New(move.Deadline)
	}
	switch {
	case !evicted && !marked:
		report.State, report.Reason = skep.TaskMove_CANCELLED, cancelled
	case wanted(t) && (!p.stopped(t) || evicted):
		report.State, report.Reason = r.pending(svc, t)
	case p.stopped(t):
		report.State, report.Reason = r.outcome(svc, t)
		report.Warnings = r.portWarnings(svc, t)
	case silent(node):
		report.State, report.Reason = skep.TaskMove_MOVING, "its node is disconnected, so it counts as stopped only once the node is down"
	case state.Withdrawn(t):
		report.State, report.Reason = skep.TaskMove_MOVING, waitsForProxies(svc)
	default:
		report.State, report.Reason = skep.TaskMove_MOVING, "it is stopping"
	}
	return report
}

// DescribeMove returns a TaskMove that names t, its node and the target node, which may be "".
func DescribeMove(s *store.Snapshot, t *api.Task, target string) *skep.TaskMove {
	p := &planner{s: s}
	svc, _ := s.Services.Get(t.GetServiceId())
	return &skep.TaskMove{
		TaskId: t.GetId(), ServiceId: t.GetServiceId(), Name: slotName(svc, t),
		NodeId: pair.PublicID(s.Nodes.Get, t.GetNodeId()), Hostname: p.nodeName(t.GetNodeId()),
		TargetNodeId: pair.PublicID(s.Nodes.Get, target), TargetHostname: p.nodeName(target),
	}
}

// pending describes a task that has not been stopped yet.
func (r *MoveReporter) pending(svc *api.Service, t *api.Task) (skep.TaskMove_State, string) {
	d, known := r.services[t.GetServiceId()]
	if !known {
		d = r.p.survey(svc)
		r.services[t.GetServiceId()] = d
	}
	i, found := slices.BinarySearchFunc(d.departures, r.p.view.slotOf(t), func(m departure, at slotID) int { return m.slot.compare(at) })
	if !found || svc == nil {
		return skep.TaskMove_MOVING, "it is about to be stopped"
	}
	switch step := d.decide(d.departures[i]); {
	case step.action != actionWait:
		return skep.TaskMove_WAITING, "it is next in line"
	case step.blocked:
		return skep.TaskMove_BLOCKED, step.reason
	case d.departures[i].next != nil:
		return skep.TaskMove_MOVING, step.reason
	default:
		return skep.TaskMove_WAITING, step.reason
	}
}

// outcome describes a task that has stopped, by the task that followed it.
func (r *MoveReporter) outcome(svc *api.Service, t *api.Task) (skep.TaskMove_State, string) {
	at := r.p.view.slotOf(t)
	tasks := r.p.slotTasks(key{id: t.GetServiceId(), slot: at})
	last := lastOccupant(tasks)
	// A later task of the slot on the same node means that t belongs to an earlier drain.
	cameBack := func(o *api.Task) bool {
		return o.GetNodeId() == t.GetNodeId() && model.ByCreation(o, t) > 0 && state.Moving(o)
	}
	finished := last != t && ranToCompletion(svc, last)
	switch {
	case at.pinned(), last == nil, finished, slices.ContainsFunc(tasks, r.p.serving), slices.ContainsFunc(tasks, cameBack):
		return skep.TaskMove_DONE, state.StopText(t)
	case !wanted(last):
		return skep.TaskMove_UNREPLACED, "the restart policy allows no replacement"
	case last == t:
		return skep.TaskMove_UNREPLACED, "its node is down"
	}
	before := lastOccupant(without(tasks, last))
	wasReplacement := before != t && model.SameTask(before.GetSpec(), last.GetSpec()) // and no attempt of a failed update
	if wasReplacement && endingOf(svc, before).attempt {
		return skep.TaskMove_UNREPLACED, "its replacement exited: " + exitText(before)
	}
	step := r.p.awaitReplacement(last)
	stoppedAt := t.GetMeta().GetUpdatedAt().AsTime() // a down node reports no state change
	if step.blocked || r.p.env.Now.Sub(stoppedAt) > model.MoveDeadline(svc) {
		return skep.TaskMove_UNREPLACED, step.reason
	}
	return skep.TaskMove_MOVING, step.reason
}

// isMovable reports whether a drain has marked t, and another node could replace it.
func (r *MoveReporter) isMovable(svc *api.Service, t *api.Task) bool {
	isReplica := svc.GetSpec().GetReplicated() != nil
	return isReplica && draining(t) && shouldReplace(svc, t, nil) && !r.p.tiedToNode(svc, t)
}

// portWarnings says where the host ports of a stopped task are now, unless its slot has been on its node again since.
func (r *MoveReporter) portWarnings(svc *api.Service, t *api.Task) []string {
	tasks := r.p.slotTasks(key{id: t.GetServiceId(), slot: r.p.view.slotOf(t)})
	cameBack := func(o *api.Task) bool { return o.GetNodeId() == t.GetNodeId() && model.ByCreation(o, t) > 0 }
	i := slices.IndexFunc(tasks, r.p.serving)
	if i < 0 || slices.ContainsFunc(tasks, cameBack) {
		return nil
	}
	return site.PortWarnings(svc, site.AddressOf(r.p.nodeOf(t)), site.AddressOf(r.p.nodeOf(tasks[i])))
}

// Immovable returns why a rebalance must leave the tasks of a replicated service where they are, or "".
// localData allows moving tasks away from the data that they keep on their nodes.
func (r *MoveReporter) Immovable(svc *api.Service, localData bool) string {
	p, replicas := r.p, svc.GetSpec().GetReplicated().GetReplicas()
	if updateUnfinished(svc) {
		return "its update has not finished"
	}
	for t := range p.s.TasksOf(svc.GetId()) {
		switch {
		case !wanted(t):
		case state.Moving(t), drained(p.nodeOf(t)):
			return "its tasks are being moved already"
		case !p.serving(t):
			return "not all of its tasks are running"
		case !shouldReplace(svc, t, nil):
			return "its restart condition is none"
		case p.irreplaceable(t):
			return "its tasks hold a cluster volume or static address that a replacement cannot get until they stop"
		case !p.moveOverlaps(svc, t) && replicas <= model.MinAvailable(svc, replicas):
			return "it is stop-first, and " + state.MinAvailableLabel + " lets no replica stop"
		}
	}
	if claims.WaitsForData(p.s, svc) && len(claims.Group(claims.Project(p.s, svc), svc)) > 0 {
		return "its tasks share a volume with others; 'swarmctl volume move' moves them together"
	}
	if localData {
		return ""
	}
	return localMount(svc)
}

// localMount describes the first mount of svc whose data would stay behind on the node, or returns "".
func localMount(svc *api.Service) string {
	for _, m := range svc.GetSpec().GetTask().GetContainer().GetMounts() {
		switch driver := m.GetVolumeOptions().GetDriverConfig().GetName(); {
		case m.GetType() == api.Mount_VOLUME && (driver == "" || driver == "local"):
			return "it has a local volume at " + m.GetTarget()
		case m.GetType() == api.Mount_BIND && !m.GetReadonly() && claims.KindOf(svc, m) != claims.SystemPath:
			return "it has a writable bind mount at " + m.GetTarget()
		}
	}
	return ""
}

// StartsFirst reports whether a drain or rebalance starts the replacement of t before it stops t.
func (r *MoveReporter) StartsFirst(t *api.Task) bool {
	svc, _ := r.p.s.Services.Get(t.GetServiceId())
	return outlastsDrain(t) && r.p.moveOverlaps(svc, t)
}
