package allocator

import (
	"iter"
	"net/netip"

	"skep/api"
	"skep/model"
	"skep/store"
)

// allocationKey identifies an exclusive resource: an address on a network, or an ingress port.
type allocationKey struct {
	network string
	addr    netip.Addr
	port    port
	// shared marks the claim of a task on its service's ingress address. See ingress.go.
	shared bool
}

// waitKeys returns the wait queues to wake when k is released.
func (k allocationKey) waitKeys() []string {
	if k.network == "" {
		return []string{portQueue(k.port), anyPortQueue(k.port.protocol)}
	}
	return []string{anyAddressQueue(k.network), addressQueue(k.network, k.addr)}
}

// allocationsOf yields the resources that o holds. A terminal task holds none.
func allocationsOf(o store.Object) iter.Seq[allocationKey] {
	return func(yield func(allocationKey) bool) {
		switch o := o.(type) {
		case *api.Task:
			if o == nil || model.Terminal(o.GetStatus().GetState()) {
				return
			}
			if ip, ok := ingressIPOf(o); !ok || yield(ip) {
				attached(o.GetNetworks(), yield)
			}
		case *api.Node:
			attached(o.GetAttachments(), yield)
		case *api.Service:
			for _, ip := range o.GetEndpoint().GetVirtualIps() {
				if a, ok := addrOf(ip.GetAddr()); ok && !yield(allocationKey{network: ip.GetNetworkId(), addr: a}) {
					return
				}
			}
			for _, ports := range [][]*api.PortConfig{o.GetSpec().GetEndpoint().GetPorts(), o.GetEndpoint().GetPorts()} {
				for _, p := range ports {
					if isIngressPort(p) && p.GetPublishedPort() != 0 && !yield(allocationKey{port: portOf(p)}) {
						return
					}
				}
			}
		}
	}
}

func attached(attachments []*api.NetworkAttachment, yield func(allocationKey) bool) {
	for _, at := range attachments {
		for _, text := range at.GetAddresses() {
			if a, ok := addrOf(text); ok && !yield(allocationKey{network: at.GetNetwork().GetId(), addr: a}) {
				return
			}
		}
	}
}

// addrOf parses an address with or without a prefix length.
func addrOf(text string) (netip.Addr, bool) {
	if p, err := netip.ParsePrefix(text); err == nil {
		return p.Addr(), true
	}
	a, err := netip.ParseAddr(text)
	return a, err == nil
}

func isIngressPort(p *api.PortConfig) bool { return p.GetPublishMode() == api.PortConfig_INGRESS }

func portOf(p *api.PortConfig) port { return port{p.GetPublishedPort(), p.GetProtocol()} }

// allocations is a view of the resources in use.
type allocations struct {
	// refs counts references. A service refers to a port in both its spec and its endpoint.
	refs map[allocationKey]int
	// nodeTasks counts live tasks by node and network.
	nodeTasks map[string]map[string]int
}

// Build implements store.View.
func (a *allocations) Build(s *store.Snapshot) {
	*a = allocations{refs: map[allocationKey]int{}, nodeTasks: map[string]map[string]int{}}
	for t := range s.Tasks.All() {
		a.count(t, 1)
	}
	for v := range s.Services.All() {
		a.count(v, 1)
	}
	for n := range s.Nodes.All() {
		a.count(n, 1)
	}
}

// Apply implements store.View.
func (a *allocations) Apply(c store.Change) {
	if allocationsUnchanged(c) {
		return
	}
	a.count(c.Old, -1)
	a.count(c.New, 1)
}

// allocationsUnchanged is a cheap check that c allocates and releases nothing. It has false negatives.
func allocationsUnchanged(c store.Change) bool {
	switch cur := c.New.(type) {
	case *api.Task:
		prev, _ := c.Old.(*api.Task)
		return len(prev.GetNetworks())+len(cur.GetNetworks()) == 0 ||
			prev.GetNodeId() == cur.GetNodeId() && shared(prev.GetNetworks(), cur.GetNetworks()) &&
				model.Terminal(prev.GetStatus().GetState()) == model.Terminal(cur.GetStatus().GetState())
	case *api.Service:
		prev, _ := c.Old.(*api.Service)
		return prev.GetSpec() == cur.GetSpec() && prev.GetEndpoint() == cur.GetEndpoint()
	case *api.Node:
		prev, _ := c.Old.(*api.Node)
		return len(prev.GetAttachments())+len(cur.GetAttachments()) == 0
	}
	return false
}

// shared reports whether a and b are the same non-empty slice.
func shared(a, b []*api.NetworkAttachment) bool {
	return len(a) > 0 && len(a) == len(b) && &a[0] == &b[0]
}

func (a *allocations) count(o store.Object, sign int) {
	for t := range allocationsOf(o) {
		if a.refs[t] += sign; a.refs[t] == 0 {
			delete(a.refs, t)
		}
	}
	task, _ := o.(*api.Task)
	if node := attachedNode(task); node != "" {
		a.attach(node, task.GetNetworks(), sign)
	}
}

func (a *allocations) attach(node string, attachments []*api.NetworkAttachment, sign int) {
	if a.nodeTasks[node] == nil {
		a.nodeTasks[node] = map[string]int{}
	}
	for _, at := range attachments {
		id := at.GetNetwork().GetId()
		if a.nodeTasks[node][id] += sign; a.nodeTasks[node][id] == 0 {
			delete(a.nodeTasks[node], id)
		}
	}
	if len(a.nodeTasks[node]) == 0 {
		delete(a.nodeTasks, node)
	}
}

// attachedNode returns the node that needs access to the networks of t, or "".
func attachedNode(t *api.Task) string {
	if t == nil || len(t.GetNetworks()) == 0 || model.Terminal(t.GetStatus().GetState()) {
		return ""
	}
	return t.GetNodeId()
}

func (a *allocations) has(t allocationKey) bool { return a.refs[t] > 0 }

// heldByOther reports whether an object other than o holds t.
func (a *allocations) heldByOther(t allocationKey, o store.Object) bool {
	return a.refs[t] > refCount(o, t)
}

// refCount counts the references from o to t.
func refCount(o store.Object, t allocationKey) (n int) {
	for other := range allocationsOf(o) {
		if other == t {
			n++
		}
	}
	return n
}
