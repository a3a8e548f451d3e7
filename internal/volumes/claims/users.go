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
		n, _ := s.Nodes.Get(t.GetNodeId())
		if t.GetNodeId() == "" {
			if homes := x.Homes(s, t); len(homes) > 0 {
				n = homes[0].Node
			}
		}
		for _, mount := range t.GetSpec().GetContainer().GetMounts() {
			if mount.GetType() != api.Mount_VOLUME || model.NodeLost(n) {
				continue
			}
			m, _ := expand(mount.GetSource(), svc, t)
			for _, c := range x.Volume(n.GetId(), m.NameOn(n)).GetOutsiders() {
				if c.Writes {
					writers = append(writers, Writer{c, m.NameOn(n), n})
				}
			}
		}
	}
	slices.SortFunc(writers, compareWriters)
	return slices.CompactFunc(writers, func(a, b Writer) bool { return compareWriters(a, b) == 0 })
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

// Sibling returns the claim of another replica to m if the slot of t has no copy of its own, preferably one on the node
// of t. That may be a replica of a service that svc replaces. The result is zero otherwise.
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
