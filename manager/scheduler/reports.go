package scheduler

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store/collection"
)

// A stored report can be seconds old, which is enough to delete a volume. A task that could start therefore
// asks for new reports, and is routed again once they have arrived or failed. The leader's collector answers
// every request within a bounded time.

// forReports stands for a node in the parking of the tasks that wait for reports.
const forReports = "reports"

// inquiry is what a pending task has asked for.
type inquiry struct {
	tickets map[string]uint64 // by node ID: the value that NodeInventory.answered must reach
	to      *node             // where the task was going then, or nil
	// reserved, if set, is a copy of the task that holds its room meanwhile. Otherwise the room that its predecessor
	// has just freed could go to another task.
	reserved *api.Task
}

// awaitsReports reports whether t has asked for a report that can still arrive.
func (p *planner) awaitsReports(t *api.Task) bool {
	q := p.inquiries[t.GetId()]
	return q != nil && p.parked[t.GetId()] == forReports && slices.ContainsFunc(p.claims.Witnesses(p.s, t), func(id string) bool {
		i := p.claims.Inventory(id)
		return i.GetAnswered() < q.tickets[id] && q.tickets[id] <= i.GetRequested()
	})
}

// inquire asks for the reports that t lacks, and reports whether it must wait for any. to may be nil.
func (p *planner) inquire(t *api.Task, d *requirements, to *node) (waits bool) {
	q := p.inquiries[t.GetId()]
	if q == nil || to != nil && to != q.to { // it may have waited for that node since it asked
		q = &inquiry{tickets: map[string]uint64{}, to: to}
	}
	for _, id := range p.claims.Witnesses(p.s, t) {
		if ticket := q.tickets[id]; ticket == 0 || p.claims.Inventory(id).GetAnswered() < ticket {
			q.tickets[id] = p.requestReport(id)
			waits = waits || p.claims.Inventory(id).GetAnswered() < q.tickets[id]
		}
	}
	if !waits {
		return false
	}
	p.inquiries[t.GetId()] = q
	if to != nil {
		q.reserved = model.Shallow(t)
		q.reserved.NodeId, q.reserved.Status = to.id, &api.TaskStatus{State: api.TaskState_ASSIGNED}
		q.reserved.AssignedGenericResources = to.PickGeneric(d.Generic)
		p.updateUsage(nil, q.reserved)
	}
	return true
}

// requestReport asks for a report of a node, and returns the ticket for it.
func (p *planner) requestReport(nodeID string) uint64 {
	if ticket, asked := p.requested[nodeID]; asked {
		return ticket
	}
	i := cmp.Or(proto.CloneOf(p.claims.Inventory(nodeID)), &skep.NodeInventory{NodeId: nodeID})
	if i.Requested++; i.Answered < i.Requested { // a simulation has all answers
		_ = collection.Inventories().Plan(p.s, p.out, i) // it was decoded, so it can be encoded
	}
	if p.requested == nil {
		p.requested = map[string]uint64{}
	}
	p.requested[nodeID] = i.Requested
	return i.Requested
}

func (v *view) unreserve(taskID string) {
	if q := v.inquiries[taskID]; q != nil && q.reserved != nil {
		v.updateUsage(q.reserved, nil)
		q.reserved = nil
	}
}
