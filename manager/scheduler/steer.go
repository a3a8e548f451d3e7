package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
)

// forMove stands for a node in the parking of the tasks that wait for a move or a restore of their data.
const forMove = "move"

// parking holds the pending tasks that wait for the node with their data. They are in no group, so
// they hold up no other task. It is scheduling state, not derived from the store.
type parking struct {
	parked map[string]string // the node ID by task ID
	byHome map[string]*queue // task IDs by node ID
	// inquiries holds the reports that pending tasks have asked for, by task ID.
	inquiries map[string]*inquiry
}

func newParking() parking {
	return parking{parked: map[string]string{}, byHome: map[string]*queue{}, inquiries: map[string]*inquiry{}}
}

func (k *parking) park(taskID, nodeID string) {
	if k.byHome[nodeID] == nil {
		k.byHome[nodeID] = &queue{}
	}
	k.parked[taskID] = nodeID
	k.byHome[nodeID].push(taskID)
}

// unpark reports whether the task was parked.
func (k *parking) unpark(taskID string) bool {
	nodeID, was := k.parked[taskID]
	if was {
		delete(k.parked, taskID)
		if k.byHome[nodeID].remove(taskID); k.byHome[nodeID].len() == 0 {
			delete(k.byHome, nodeID)
		}
	}
	return was
}

func homeKey(nodeID string) key { return key{data: dataKey{op: steerHome, id: nodeID}} }

func (p *planner) wakeParked() {
	for _, id := range slices.Sorted(maps.Keys(p.byHome)) {
		p.out.Again(homeKey(id))
	}
}

// steerParked reconsiders the tasks that wait for one node.
func (p *planner) steerParked(k key) {
	var ids []string
	for _, q := range []*queue{p.byHome[k.data.id], p.successors.byHome[k.data.id]} {
		if q != nil {
			ids = append(ids, q.all(q.len())...)
		}
	}
	for _, id := range ids {
		if p.out.Full() {
			p.out.Again(k)
			return
		}
		p.steer(id)
	}
}

// steered reports whether the node of t depends on more than its class: on its data, its predecessor, its port or
// its project.
func steered(t *api.Task) bool {
	return claims.MayHaveLocalData(t.GetSpec()) || needsPredecessorsRoom(t) || hasFixedHostPort(t) || placement.Concerns(t)
}

// steer assigns a pending task to the node with its data, or parks it there. It also places a staged task.
// It returns false if the task is in its group afterwards, to be scheduled like any other.
func (p *planner) steer(id string) bool {
	t, ok := p.s.Tasks.Get(id)
	if !ok || !steered(t) || !pending(t) || t.GetNodeId() != "" {
		return false
	}
	if p.awaitsReports(t) {
		return true
	}
	p.unreserve(id)
	d := requirementsOf(t)
	r := p.routeOf(t, d)
	if r.waitFor == "" {
		r = p.avoidOutdated(t, d, r)
	}
	writer := p.earlierWriter(t, r)
	if writer != nil && writer.Stopping {
		r = route{waitFor: writer.Node.GetId()}
	}
	switch {
	case r.waitFor != "":
		delete(p.inquiries, id) // the reports will be old by the time it can start
	case p.inquire(t, d, r.to):
		r = route{waitFor: forReports, reason: t.GetStatus().GetErr()}
		if p.parked[id] == forMove {
			r.reason = "" // that wait is over, whatever the reports will say
		}
	case writer != nil:
		r = route{waitFor: writer.Node.GetId(), reason: writer.String()}
	case r.to != nil:
		r = p.awaitUnknownWriter(t, r)
	default: // only now, because the reports may show a volume of a linked service
		if r = p.routeWithoutData(t, d); r.waitFor != "" {
			delete(p.inquiries, id)
		}
	}
	p.out.Again(p.woken...) // for the room that it had reserved
	p.woken = p.woken[:0]
	switch {
	case r.to != nil:
		p.assign(d, t, r.to)
		return true
	case r.waitFor != "":
		if p.parked[id] != r.waitFor {
			p.unqueue(t)
			p.park(id, r.waitFor)
		}
		p.writeReason(t, r.reason)
		return true
	}
	if _, was := p.parked[id]; was {
		p.writeReason(t, "")
		p.unpark(id)
		t, _ = p.s.Tasks.Get(id)
		p.enqueue(t)
		p.out.Again(key{class: p.groups[groupOf(t)].class.key})
	}
	return p.placeStaged(t, d)
}

// route is what local data means for a pending task. The zero value lets it run anywhere.
type route struct {
	to *node
	// waitFor is the ID of the node for which the task waits. reason is empty if tasks that are already
	// stopping are all that it waits for.
	waitFor, reason string
}

// routeOf is the rule table. The first rule that matches decides.
func (p *planner) routeOf(t *api.Task, d *requirements) route {
	if reason := p.claims.AwaitedChange(p.s, t); reason != "" {
		return route{waitFor: forMove, reason: reason}
	}
	homes := p.claims.Homes(p.s, t)
	if len(homes) == 0 {
		return route{}
	}
	for _, h := range homes {
		if h.Held && h.State.Contradicted() {
			return route{waitFor: h.NodeID(), reason: p.claims.Reason(p.s, h.Copy)}
		}
	}
	home, holding := homes[0], homes[0].Held
	wait := func(format string, args ...any) route {
		where := fmt.Sprintf("%s is on node %s", claims.DataName(home.Claim.Volume), home.Claim.Hostname)
		return route{waitFor: home.NodeID(), reason: where + fmt.Sprintf(format, args...)}
	}
	const policy = " (" + state.LocalDataLabel + " is hold)"
	var (
		n         = p.byID[home.NodeID()]
		elsewhere = slices.IndexFunc(homes, func(h claims.Home) bool { return h.Held && h.NodeID() != home.NodeID() })
		eligible  = home.Node != nil && d.eligible(home.Node)
		room      = claims.NoRoom
	)
	if eligible {
		room = claims.RoomFor(p.s, home.Node, t)
	}
	switch {
	case elsewhere >= 0:
		other := homes[elsewhere].Claim
		return wait(", but %s is on node %s"+policy, claims.DataName(other.Volume), other.Hostname)
	case room == claims.RoomAfterStops:
		return route{waitFor: home.NodeID()}
	case room == claims.RoomAfterPredecessor && !p.hasRoom(t, d, n):
		return wait(", which has room once the previous task has stopped")
	case eligible && p.hasRoom(t, d, n):
		return route{to: n}
	case holding && home.Node == nil:
		return wait(", which was removed" + policy)
	case holding:
		defer p.setAside(t)()
		return wait(", which %s"+policy, strings.Join(p.lacks(d, n), " and "))
	case reconnecting(home.Node, t):
		return wait(", which has not reconnected yet")
	}
	for _, id := range p.claims.Companions(p.s, t, home.Copy) {
		if n := p.byID[id]; n != nil && n.object != nil && d.eligible(n.object) && p.hasRoom(t, d, n) {
			return route{to: n}
		}
	}
	return route{}
}

// reconnecting reports whether n suits t and is neither ready nor down, as after an election.
func reconnecting(n *api.Node, t *api.Task) bool {
	undecided := !model.NodeLost(n) && n.GetStatus().GetState() != api.NodeStatus_READY
	return undecided && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE && model.Suits(n, t.GetSpec())
}

// lacks describes each check that n fails. The load of an unavailable node means nothing.
func (v *view) lacks(d *requirements, n *node) []string {
	if !fit.Available(n.object) {
		return []string{availabilityDetail(v, d, n)}
	}
	var details []string
	for _, f := range filters {
		if !f.passes(v, d, n) {
			details = append(details, f.detail(v, d, n))
		}
	}
	return details
}
