package healthreport

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/state/pair"
	"skep/store"
)

// finding is a problem as a check sees it. The declaration of its kind supplies the rest.
type finding struct {
	kind      problem.Kind
	about     subject
	what, why string
	// next replaces the kind's remedy, if the facts allow better advice.
	next string
	// worse raises the severity to the worst of the kind. minor lowers it to a note, which keeps the ID in the
	// report while nothing needs to be done or little is known.
	worse, minor bool
}

// subject is what a problem is about. The zero value is the whole swarm.
type subject struct {
	// object completes the ID. Notifications compare problems by ID, so it must not change while one lasts.
	object string
	// name is how a command refers to the object.
	name                               string
	serviceID, nodeID, stack, causedBy string
	// services names those that a problem with data, a port, a network, an image or a login affects.
	services []string
	// data is the volume or folder on the node that has a second writer.
	data string
}

// ofName is for anything but a node, a service or a stack.
func ofName(name string) subject { return subject{object: name, name: name} }

func (h *check) ofNode(id string) subject {
	return subject{object: id, name: cmp.Or(pair.Ref(slices.Values(h.listed), h.node(id)), id), nodeID: id}
}

func ofService(svc *api.Service) subject {
	return subject{object: svc.GetId(), name: store.NameOf(svc), serviceID: svc.GetId()}
}

func ofStack(name string) subject { return subject{object: name, name: name, stack: name} }

// because marks the problem as a consequence of n being down or drained, if it is either. n may be nil.
func (s subject) because(n *api.Node) subject {
	switch {
	case isDown(n):
		s.causedBy = problem.NodeDown.ID(pair.ID(n))
	case isDrained(n):
		s.causedBy = drainedCause + pair.ID(n)
	}
	return s
}

// report adds a problem to the report.
func (h *check) report(f finding) {
	severity := f.kind.Severity()
	switch {
	case f.worse:
		severity = f.kind.Worst()
	case f.minor:
		severity = skep.Problem_NOTE
	}
	h.response.Problems = append(h.response.Problems, &skep.Problem{
		Id: f.kind.ID(f.about.object), Severity: severity, CausedBy: f.about.causedBy,
		ServiceId: f.about.serviceID, NodeId: f.about.nodeID, Stack: f.about.stack,
		What: f.what, Why: f.why, Next: cmp.Or(f.next, f.kind.Remedy(f.about.name)),
		Relation: h.relationOf(f),
	})
}

// find returns the problem with the given ID, or nil if no check has reported it so far.
func (h *check) find(id string) *skep.Problem {
	for _, p := range h.response.Problems {
		if p.Id == id {
			return p
		}
	}
	return nil
}
