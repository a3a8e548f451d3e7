package pair

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
)

// LabelPrefix is reserved for the node labels that store a Record.
const LabelPrefix = state.PairLabelPrefix

// ChallengePrefix marks a pairing challenge. The dispatcher sends it to an engine as
// the node ID of an additional manager, because the manager list is the one part of a
// session that an unmodified engine exposes in its API.
const ChallengePrefix = "skep-pairing-"

// MaxValueLen is the maximum length in bytes of a string in a Record, other than OpenPorts and Needs.
const MaxValueLen = 1024

// Record is the pairing state of one node.
type Record struct {
	// Set on a swarmd.
	Engine  string // node ID of its engine
	Problem string // why its engine is unusable; may be set without Engine
	// ProblemCode is the kind of Problem. A leader of release 0.13.0 drops it whenever it writes the record.
	ProblemCode ProblemCode
	// AddressMismatch is set if Problem is that the engine uses an address that no longer holds.
	AddressMismatch bool
	// OpenPorts is what it last reported of its loopback ports.
	OpenPorts state.OpenPorts
	// OnlyManager is the address of the manager when it last reported, if the swarm had no other.
	OnlyManager string

	// Set on an engine.
	Swarmd   string   // node ID of its swarmd
	Manager  bool     // its swarmd verified the pairing as a manager
	Redirect Redirect // only with Manager
	Images   Images
	// ServesLoopback is set if its swarmd forwards loopback ports to its tasks.
	ServesLoopback bool
	Needs          Needs

	// Held is set on a formerly paired engine that must not act on its promotion yet.
	Held bool
	// StoppingUntil is set on an engine that is about to stop. It gets no new tasks until then, or until it has
	// started again. It is in UTC, so that records can be compared.
	StoppingUntil time.Time
}

func labels(n *api.Node) map[string]string { return n.GetSpec().GetAnnotations().GetLabels() }

// RecordOf returns the record stored on n.
func RecordOf(n *api.Node) Record {
	l := labels(n)
	var stoppingUntil time.Time
	if text := l[state.PairStoppingLabel]; text != "" {
		stoppingUntil, _ = time.Parse(time.RFC3339, text)
	}
	return Record{
		Engine:  l[state.PairEngineLabel],
		Problem: l[state.PairProblemLabel],
		Swarmd:  l[state.PairSwarmdLabel],
		Manager: l[state.PairManagerLabel] != "",
		Held:    l[state.PairHeldLabel] != "",
		Redirect: Redirect{
			From: l[state.PairEngineSocketLabel], To: l[state.PairAPISocketLabel], SocketID: l[state.PairAPISocketIDLabel],
			ReadTo: l[state.PairReadSocketLabel], ReadSocketID: l[state.PairReadSocketIDLabel],
		},
		Images:          Images{Served: l[state.PairImagesLabel] != "", Problem: l[state.PairNoImagesLabel], Copies: l[state.PairCopiesLabel]},
		ProblemCode:     ProblemCode(l[state.PairProblemCodeLabel]),
		AddressMismatch: l[state.PairMismatchLabel] != "",
		OpenPorts:       state.OpenPorts(l[state.PairOpenPortsLabel]),
		OnlyManager:     l[state.PairOnlyManagerLabel],
		ServesLoopback:  l[state.PairLoopbackLabel] != "",
		StoppingUntil:   stoppingUntil,
		Needs:           Needs{Met: state.NeedSet(l[state.PairNeedsMetLabel]), Missing: state.NeedSet(l[state.PairNeedsMissingLabel])},
	}
}

// WithRecord returns a deep copy of n that stores r.
func WithRecord(n *api.Node, r Record) *api.Node {
	stored := map[string]string{
		state.PairEngineLabel:       r.Engine,
		state.PairProblemLabel:      r.Problem,
		state.PairProblemCodeLabel:  string(r.ProblemCode),
		state.PairOpenPortsLabel:    string(r.OpenPorts),
		state.PairOnlyManagerLabel:  r.OnlyManager,
		state.PairSwarmdLabel:       r.Swarmd,
		state.PairEngineSocketLabel: r.Redirect.From,
		state.PairAPISocketLabel:    r.Redirect.To,
		state.PairAPISocketIDLabel:  r.Redirect.SocketID,
		state.PairReadSocketLabel:   r.Redirect.ReadTo,
		state.PairReadSocketIDLabel: r.Redirect.ReadSocketID,
		state.PairNoImagesLabel:     r.Images.Problem,
		state.PairCopiesLabel:       r.Images.Copies,
		state.PairNeedsMetLabel:     string(r.Needs.Met),
		state.PairNeedsMissingLabel: string(r.Needs.Missing),
	}
	if r.Manager {
		stored[state.PairManagerLabel] = "true"
	}
	if r.Images.Served {
		stored[state.PairImagesLabel] = "true"
	}
	if r.AddressMismatch {
		stored[state.PairMismatchLabel] = "true"
	}
	if r.ServesLoopback {
		stored[state.PairLoopbackLabel] = "true"
	}
	if r.Held {
		stored[state.PairHeldLabel] = "true"
	}
	if !r.StoppingUntil.IsZero() {
		stored[state.PairStoppingLabel] = r.StoppingUntil.UTC().Format(time.RFC3339)
	}
	maps.DeleteFunc(stored, func(_, value string) bool { return value == "" })
	for key, value := range labels(n) {
		if !strings.HasPrefix(key, LabelPrefix) {
			stored[key] = value
		}
	}
	n = proto.CloneOf(n)
	if !maps.Equal(stored, labels(n)) {
		n.Spec = cmp.Or(n.Spec, &api.NodeSpec{})
		n.Spec.Annotations = cmp.Or(n.Spec.Annotations, &api.Annotations{})
		n.Spec.Annotations.Labels = stored
	}
	return n
}

// WithSpec returns a deep copy of n with the given spec. It keeps n's record and, if n
// is a paired engine, its desired role.
func WithSpec(n *api.Node, spec *api.NodeSpec) *api.Node {
	record, updated := RecordOf(n), proto.CloneOf(n)
	updated.Spec = proto.CloneOf(spec)
	if record.Swarmd != "" {
		updated.Spec.DesiredRole = n.GetSpec().GetDesiredRole()
	}
	return WithRecord(updated, record)
}

// AsSeenByItself returns n as its own agent should see it, without a held promotion.
// An engine acts on the desired role, not on the role.
func AsSeenByItself(n *api.Node) *api.Node {
	if labels(n)[state.PairHeldLabel] == "" {
		return n
	}
	n = proto.CloneOf(n)
	n.Role, n.Spec.DesiredRole = n.GetCertificate().GetRole(), n.GetCertificate().GetRole()
	return n
}

// PartnerID returns the ID of the other half of n's pair, or "".
func PartnerID(n *api.Node) string {
	return cmp.Or(labels(n)[state.PairEngineLabel], labels(n)[state.PairSwarmdLabel])
}

// ID returns the ID by which clients know n.
func ID(n *api.Node) string { return cmp.Or(labels(n)[state.PairEngineLabel], n.GetId()) }

// Hidden reports whether n is a paired swarmd, which is not listed separately.
func Hidden(n *api.Node) bool { return labels(n)[state.PairEngineLabel] != "" }

// Role returns n's role for placement. It must not be used for authorization.
func Role(n *api.Node) api.NodeRole {
	if labels(n)[state.PairManagerLabel] != "" {
		return api.NodeRole_MANAGER
	}
	return n.GetRole()
}
