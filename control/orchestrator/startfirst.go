package orchestrator

import (
	"slices"

	"skep/api"
	"skep/model"
)

// mustStopFirst returns a predicate that reports whether start-first would deadlock in a slot. That
// happens when the old task holds a static address or an exclusive volume, or when every eligible node
// is blocked by max replicas, a host port or reservations.
func (p *planner) mustStopFirst(svc *api.Service) func(slotID) bool {
	always, never := func(slotID) bool { return true }, func(slotID) bool { return false }
	if p.holdsExclusiveVolume(svc) || p.holdsStaticAddress(svc) {
		return always
	}
	spec := svc.GetSpec().GetTask()
	limit, ports := spec.GetPlacement().GetMaxReplicas(), hostPorts(svc.GetSpec().GetEndpoint())
	if limit == 0 && len(ports) == 0 && !reserves(spec) {
		return never
	}
	on, full := map[string]uint64{}, map[string]bool{}
	for t := range p.s.TasksOf(svc.GetId()) {
		if n := t.GetNodeId(); n != "" && wanted(t) && !ended(t) {
			on[n]++
			full[n] = full[n] || on[n] == limit || hasPort(t, ports)
		}
	}
	eligible := func(n *api.Node) bool {
		takesPort := func(t *api.Task) bool { return t.GetServiceId() != svc.GetId() && hasPort(t, ports) }
		return n.GetStatus().GetState() == api.NodeStatus_READY && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE &&
			model.Suits(n, spec) && (len(ports) == 0 || !slices.ContainsFunc(p.holders(n), takesPort))
	}
	if svc.GetSpec().GetGlobal() == nil {
		for n := range p.s.Nodes.All() {
			if !full[n.GetId()] && eligible(n) && p.hasCapacity(n, spec, nil) {
				return never
			}
		}
	}
	return func(at slotID) bool {
		return slices.ContainsFunc(p.slotTasks(key{id: svc.GetId(), slot: at}), func(old *api.Task) bool {
			n := p.nodeOf(old)
			short := full[n.GetId()] || !p.hasCapacity(n, spec, nil)
			return wanted(old) && short && eligible(n) && p.hasCapacity(n, spec, old) // otherwise stopping it would not help
		})
	}
}

// holdsStaticAddress reports whether a live task has a static address that the current spec requests.
func (p *planner) holdsStaticAddress(svc *api.Service) bool {
	requests := func(spec *api.TaskSpec, of *api.NetworkAttachmentConfig) bool {
		return slices.ContainsFunc(spec.GetNetworks(), func(n *api.NetworkAttachmentConfig) bool {
			return n.GetTarget() == of.GetTarget() && slices.ContainsFunc(n.GetAddresses(), func(a string) bool { return slices.Contains(of.GetAddresses(), a) })
		})
	}
	for _, n := range svc.GetSpec().GetTask().GetNetworks() {
		if len(n.GetAddresses()) == 0 {
			continue
		}
		for t := range p.s.TasksOf(svc.GetId()) {
			if wanted(t) && !ended(t) && requests(t.GetSpec(), n) {
				return true
			}
		}
	}
	return false
}

// hostPorts returns the fixed host-mode ports of spec.
func hostPorts(spec *api.EndpointSpec) []*api.PortConfig {
	return slices.DeleteFunc(slices.Clone(spec.GetPorts()), func(p *api.PortConfig) bool {
		return p.GetPublishMode() != api.PortConfig_HOST || p.GetPublishedPort() == 0
	})
}

// hasPort reports whether t publishes one of the given host ports.
func hasPort(t *api.Task, ports []*api.PortConfig) bool {
	return len(ports) > 0 && slices.ContainsFunc(model.HostPorts(t), func(has *api.PortConfig) bool {
		return slices.ContainsFunc(ports, func(p *api.PortConfig) bool {
			return p.GetPublishedPort() == has.GetPublishedPort() && p.GetProtocol() == has.GetProtocol()
		})
	})
}

// setOutgoing sets or clears model.OutgoingLabel on t.
func (p *planner) setOutgoing(t *api.Task, outgoing bool) {
	t = model.Shallow(t)
	annotate(t, model.OutgoingLabel, "true")
	if !outgoing {
		delete(t.GetAnnotations().GetLabels(), model.OutgoingLabel)
	}
	p.out.Update(t)
}

// maxHandoverFailures is how often the replacement of a running task may fail before the update leaves
// the slot alone. The reaper keeps the first and last failure of an update whatever the history limit,
// so a larger number could not always be counted.
const maxHandoverFailures = 2

// retryHandover reports whether to try again in a slot where the old task outlived its replacement last.
func retryHandover(svc *api.Service, last *api.Task, tasks []*api.Task) bool {
	if !model.ExitedDuringUpdate(svc, last) {
		return true // it was evicted, or the update was resumed or superseded since
	}
	if !model.Updating(svc) || !mayRestart(svc, last, without(tasks, last)) {
		return false
	}
	if policy := svc.GetSpec().GetTask().GetRestart(); policy.GetMaxAttempts() > 0 && policy.GetWindow().AsDuration() == 0 {
		return true // the restart policy sets the limit
	}
	failures := 0
	for _, t := range tasks {
		failures += boolToInt(model.ExitedDuringUpdate(svc, t))
	}
	return failures < maxHandoverFailures
}
