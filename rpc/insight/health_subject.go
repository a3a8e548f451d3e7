package insight

import (
	"skep/api"
	"skep/api/skep"
	"skep/internal/observe/redact"
	"skep/internal/state/pair"
	"skep/store"
)

// nodeDown is the kind of the problem that reports a lost node, whether it is a manager or not.
const nodeDown = "node-down"

// subject is the identity of a problem. Notifications compare problems by it, so it must not change while
// the problem lasts.
type subject struct{ id, serviceID, nodeID, stack, causedBy string }

func ofSwarm(kind string) subject { return subject{id: kind} }

// ofName identifies a problem of anything but a node, a service or a stack.
func ofName(kind, name string) subject { return subject{id: kind + "/" + name} }

func ofNode(kind, id string) subject { return subject{id: kind + "/" + id, nodeID: id} }

func ofService(kind, id string) subject { return subject{id: kind + "/" + id, serviceID: id} }

func ofStack(kind, name string) subject { return subject{id: kind + "/" + name, stack: name} }

// because marks the problem as a consequence of n being down or drained, if it is either. n may be nil.
func (s subject) because(n *api.Node) subject {
	switch {
	case isDown(n):
		s.causedBy = ofNode(nodeDown, pair.ID(n)).id
	case isDrained(n):
		s.causedBy = ofNode("node-drained", pair.ID(n)).id
	}
	return s
}

// hideConfidential redacts the task errors in the problems of services. The report also goes to the
// dashboard and to third parties.
func hideConfidential(s *store.Snapshot, problems []*skep.Problem) {
	finder := redact.NewFinder(s)
	for _, p := range problems {
		if p.ServiceId != "" {
			values := finder.Service(p.ServiceId)
			p.Why, p.Next = values.Message(p.Why), values.Message(p.Next)
		}
	}
}
