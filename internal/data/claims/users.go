package claims

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// Writer is a container outside the swarm that writes to a volume of a service.
type Writer struct {
	Container *skep.OutsideContainer
	Volume    string
	Node      *api.Node
}

// Is reports whether w is the container of f.
func (w Writer) Is(f ComposeFinding) bool {
	return w.Node.GetId() == f.Node.GetId() && w.Container.Name == f.Container
}

// OutsideWriters returns the writers to the volumes that the tasks of svc use or wait for, global ones too.
func (x *Index) OutsideWriters(s *store.Snapshot, svc *api.Service) []Writer {
	if len(x.inventories) == 0 {
		return nil
	}
	var writers []Writer
	for t := range s.TasksOf(svc.GetId()) {
		if !model.Wanted(t.GetDesiredState()) || model.Terminal(t.GetStatus().GetState()) && !model.Job(svc.GetSpec()) {
			continue
		}
		if n := x.NodeFor(s, t); !model.NodeLost(n) {
			writers = append(writers, x.outsideWritersOn(n, svc, t)...)
		}
	}
	slices.SortFunc(writers, compareWriters)
	return slices.CompactFunc(writers, func(a, b Writer) bool { return compareWriters(a, b) == 0 })
}

// NodeFor returns the node of t or, while it has none, the node with its data. The result may be nil.
func (x *Index) NodeFor(s *store.Snapshot, t *api.Task) *api.Node {
	if t.GetNodeId() == "" {
		if homes := x.Homes(s, t); len(homes) > 0 {
			return homes[0].Node
		}
	}
	n, _ := s.Nodes.Get(t.GetNodeId())
	return n
}

// outsideWritersOn returns the writers to the volumes that t has, or would have, on n.
func (x *Index) outsideWritersOn(n *api.Node, svc *api.Service, t *api.Task) (writers []Writer) {
	for _, mount := range t.GetSpec().GetContainer().GetMounts() {
		if mount.GetType() != api.Mount_VOLUME {
			continue
		}
		m, _ := expand(mount.GetSource(), svc, t)
		for _, c := range x.Volume(n.GetId(), m.NameOn(n)).GetOutsiders() {
			if c.Writes {
				writers = append(writers, Writer{c, m.NameOn(n), n})
			}
		}
	}
	return writers
}

func compareWriters(a, b Writer) int {
	return cmp.Or(strings.Compare(a.Node.GetId(), b.Node.GetId()), strings.Compare(a.Volume, b.Volume),
		strings.Compare(a.Container.Name, b.Container.Name))
}

// Claims reports whether a claim places m for t.
func (x *Index) Claims(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) bool {
	_, claimed := x.claimed(s, svc, t, m)
	return claimed
}

// ClaimsOf returns the copies that the replicas of svc claim for its present mounts, in a fixed order.
func (x *Index) ClaimsOf(s *store.Snapshot, svc *api.Service) []Copy {
	var copies []Copy
	for _, m := range Claimable(svc, FirstTask(svc)) {
		for _, c := range x.bySource[m.Source] {
			if c.Service != store.NameOf(svc) || c.Slot > svc.GetSpec().GetReplicated().GetReplicas() {
				continue
			}
			if claimed := x.CopyOf(s, c); claimed.State.Places() {
				copies = append(copies, claimed)
			}
		}
	}
	slices.SortFunc(copies, func(a, b Copy) int { return compareClaims(a.Claim, b.Claim) })
	return copies
}

// Sibling returns another replica's claim to m, preferably on the node of t. If several replicas of svc mount the same
// name, the replicas of any other service count too, whether that service exists or was removed. The result is zero if t
// belongs to a job, if a claim already places m for its slot, or if there is no such replica.
func (x *Index) Sibling(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) Copy {
	home, claimed := x.claimed(s, svc, t, m)
	hasOwnPlace := claimed && (follows(svc, m) || home.Claim.Slot == t.GetSlot())
	if model.Job(svc.GetSpec()) || hasOwnPlace {
		return Copy{}
	}
	var homes []Copy
	for _, c := range x.bySource[m.Source] {
		related := c.Service == store.NameOf(svc) || !follows(svc, m)
		if h := x.CopyOf(s, c); related && !ofJob(c) && h.State.Places() {
			homes = append(homes, h)
		}
	}
	if len(homes) == 0 {
		return Copy{}
	}
	return slices.MinFunc(homes, func(a, b Copy) int {
		return cmp.Or(compareBool(a.NodeID() != t.GetNodeId(), b.NodeID() != t.GetNodeId()), compareClaims(a.Claim, b.Claim))
	})
}
