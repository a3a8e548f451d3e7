package scheduler

import (
	"cmp"
	"fmt"
	"regexp"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
)

// DNS points at the node of a service's only replica, if that has a fixed host port. So each new task of its slot
// goes to the same node: that of an update, and also the restarts and the rollback that follow a bad one.
// This is the rule for stack files. Package placement keeps every single service of a project on its machine.

func hasFixedHostPort(t *api.Task) bool {
	return len(fit.NeedsOf(nil, t.GetEndpoint().GetPorts()).Ports) > 0
}

// routeToHostPort leads t to the node that has had its port, if that node can run it.
func (p *planner) routeToHostPort(t *api.Task, d *requirements) route {
	svc, _ := p.s.Services.Get(t.GetServiceId())
	if !hasFixedHostPort(t) || svc.GetSpec().GetReplicated().GetReplicas() != 1 {
		return route{}
	}
	last := p.lastWithHostPort(t)
	n := p.byID[last.GetNodeId()]
	if n == nil || n.object == nil {
		return route{}
	}
	cannotStart := mayStartElsewhere(last) && p.failures.count(groupOf(t), n.id, p.now) >= failureThreshold
	switch {
	case cannotStart, n.stopping:
		return route{}
	case fit.Staged(t) && reconnecting(n.object, t):
		return route{waitFor: n.id, reason: fmt.Sprintf("its host port is on node %s, which has not reconnected yet", state.NodeName(n.object))}
	case d.eligible(n.object) && p.hasRoom(t, d, n):
		return route{to: n}
	}
	return route{}
}

// lastWithHostPort returns the task in the slot of t that holds a fixed host port, or else the last that did, or nil.
func (p *planner) lastWithHostPort(t *api.Task) (last *api.Task) {
	if old := p.predecessor(t); hasFixedHostPort(old) {
		return old
	}
	for other := range p.s.TasksInSlot(t.GetServiceId(), t.GetSlot()) {
		if other.GetNodeId() == "" || !hasFixedHostPort(other) {
			continue
		}
		if other.GetStatus().GetState() == api.TaskState_RUNNING {
			return other
		}
		if last == nil || cmp.Or(model.StateChangedAt(other).Compare(model.StateChangedAt(last)), model.ByCreation(other, last)) > 0 {
			last = other
		}
	}
	return last
}

var portInUse = regexp.MustCompile(`already (in use|allocated)`)

// mayStartElsewhere reports whether t has failed because of its node. A faulty program would fail on any.
func mayStartElsewhere(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_REJECTED || portInUse.MatchString(t.GetStatus().GetErr())
}
