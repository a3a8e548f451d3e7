package orchestrator

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// This file decides whether the old and the new task of a slot run side by side.

// updateOverlaps reports whether the update of svc starts the new task of a slot before it stops the old one.
func (p *planner) updateOverlaps(svc *api.Service, at slotID) bool {
	if model.UpdateRules(svc).GetOrder() != api.UpdateConfig_START_FIRST {
		return false
	}
	if p.deadlocks[svc.GetId()] == nil {
		p.deadlocks[svc.GetId()] = p.startFirstDeadlocks(svc)
	}
	inTheWay := func(old *api.Task) bool { return p.keepsSuccessorFromItsNode(svc, old) }
	return !p.deadlocks[svc.GetId()](at) && !slices.ContainsFunc(p.slotTasks(key{id: svc.GetId(), slot: at}), inTheWay)
}

// moveOverlaps reports whether the replacement of t starts before t stops. Host ports, reservations and
// per-node limits do not matter, because the two tasks are on different nodes.
func (p *planner) moveOverlaps(svc *api.Service, t *api.Task) bool {
	// An order that the user did not choose must not make a drain wait out its deadline, as on the only machine.
	if state.DefaultOrderOf(svc.GetSpec()) == state.OrderAutomatic && p.tiedToNode(svc, t) {
		return false
	}
	return prefersStartFirst(svc, t) && !p.irreplaceable(t)
}

// tiedToNode reports whether the replacement of t can run on no other node.
func (p *planner) tiedToNode(svc *api.Service, t *api.Task) bool {
	if claims.WaitsForData(p.s, svc) && len(p.claims.Homes(p.s, t)) > 0 {
		return true
	}
	if p.waitsForItsMachine(svc) {
		return true
	}
	for n := range p.s.Nodes.All() {
		if n.GetId() != t.GetNodeId() && accepts(n, t.GetSpec()) {
			return false
		}
	}
	return !p.awaitsImage(t.GetSpec())
}

// awaitsImage reports whether a node could run spec, but cannot pull its shipped image until a fault of its swarmd is over.
func (p *planner) awaitsImage(spec *api.TaskSpec) bool {
	if !state.UsesShippedImage(spec) {
		return false
	}
	withoutImage := proto.CloneOf(spec)
	withoutImage.GetContainer().Image = ""
	for n := range p.s.Nodes.All() {
		if pair.MayServeImages(n) && pair.LacksImage(n, spec.GetContainer().GetImage()) && accepts(n, withoutImage) {
			return true
		}
	}
	return false
}

// waitsForItsMachine reports whether svc would wait for its machine although it has no data of its own there.
func (p *planner) waitsForItsMachine(svc *api.Service) bool {
	return placement.IsSingle(svc.GetSpec()) && placement.New(p.s, &p.claims).TieOf(svc).Waits
}

// startFirstDeadlocks returns a predicate that reports whether start-first would deadlock in a slot. That
// happens when the old task holds a static address or an exclusive volume, or when every eligible node
// is blocked by max replicas, a host port or reservations.
func (p *planner) startFirstDeadlocks(svc *api.Service) func(slotID) bool {
	always, never := func(slotID) bool { return true }, func(slotID) bool { return false }
	if p.holdsExclusiveVolume(svc) || p.holdsStaticAddress(svc) {
		return always
	}
	spec := svc.GetSpec().GetTask()
	limit := spec.GetPlacement().GetMaxReplicas()
	needs := fit.NeedsOf(spec, svc.GetSpec().GetEndpoint().GetPorts())
	if limit == 0 && !needs.Competes() {
		return never
	}
	replicas, full := map[string]uint64{}, map[string]bool{} // by node; full of the service's own tasks
	for t := range p.s.TasksOf(svc.GetId()) {
		if n := t.GetNodeId(); n != "" && alive(t) {
			replicas[n]++
			full[n] = full[n] || !fit.BelowLimit(replicas[n], limit) || needs.Clashes(model.HostPorts(t))
		}
	}
	takesPort := func(t *api.Task) bool { return t.GetServiceId() != svc.GetId() && needs.Clashes(model.HostPorts(t)) }
	eligible := func(n *api.Node) bool {
		if !accepts(n, spec) {
			return false
		}
		return len(needs.Ports) == 0 || !slices.ContainsFunc(p.holders(n), takesPort)
	}
	crowded := func(n *api.Node) bool { return full[n.GetId()] || !p.hasCapacity(n, &needs, nil) }
	if svc.GetSpec().GetGlobal() == nil {
		for n := range p.s.Nodes.All() {
			if eligible(n) && !crowded(n) {
				return never
			}
		}
	}
	stoppingHelps := func(old *api.Task) bool {
		n := p.nodeOf(old)
		return wanted(old) && crowded(n) && eligible(n) && p.hasCapacity(n, &needs, old)
	}
	return func(at slotID) bool {
		return slices.ContainsFunc(p.slotTasks(key{id: svc.GetId(), slot: at}), stoppingHelps)
	}
}

// keepsSuccessorFromItsNode reports whether old holds the room that the next task of its slot needs on the
// node with its data, or on the machine of a project's single service. A start-first update has to stop it first then,
// even if another node has room.
func (p *planner) keepsSuccessorFromItsNode(svc *api.Service, old *api.Task) bool {
	spec, n := svc.GetSpec().GetTask(), p.nodeOf(old)
	numbered, hasOwnNode := old.GetSlot() > 0, claims.MayHaveLocalData(spec) || placement.IsSingle(svc.GetSpec())
	if !numbered || !hasOwnNode || !keepsRoom(old) || !accepts(n, spec) {
		return false
	}
	next := &api.Task{
		ServiceId: svc.GetId(), Slot: old.GetSlot(), Spec: spec,
		Endpoint: &api.Endpoint{Ports: svc.GetSpec().GetEndpoint().GetPorts()},
	}
	if claims.RoomFor(p.s, n, next) != claims.RoomAfterPredecessor {
		return false
	}
	if placement.New(p.s, &p.claims).Keeps(svc, next, n) {
		return true
	}
	homes := p.claims.Homes(p.s, next)
	elsewhere := func(h claims.Home) bool { return h.NodeID() != n.GetId() }
	if len(homes) == 0 || elsewhere(homes[0]) {
		return false
	}
	waits := func(h claims.Home) bool { return h.Held && (elsewhere(h) || h.State.Contradicted()) }
	return !slices.ContainsFunc(homes, waits)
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
			if alive(t) && requests(t.GetSpec(), n) {
				return true
			}
		}
	}
	return false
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
