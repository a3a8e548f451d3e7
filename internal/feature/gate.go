package feature

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"skep/model"
	"skep/store"
)

// ownPackage is the protobuf package of Skep's own RPCs.
const ownPackage = "skep.v1"

// Swarm is what a manager knows about the other managers. Its methods do not read the store.
type Swarm interface {
	// Mixed reports whether the swarm has Docker managers.
	Mixed() bool
	// Leading reports whether this manager leads. Only the leader hears from every member.
	Leading() bool
	// Members returns the raft members, including learners.
	Members() []Member
}

// Member is a manager with the capabilities that it reported.
type Member struct {
	Addr         string
	Connected    bool // otherwise its capabilities are unknown
	Capabilities []string
}

// Gate applies a table's rules to requests.
type Gate struct {
	swarm Swarm
	// Read, if set, returns the committed state.
	Read func() *store.Snapshot
	// byRequest finds a method's feature by its request type. It is nil for an open method.
	byRequest map[protoreflect.FullName]*Feature
	// byContent holds the features that the contents of a request can use.
	byContent []*Feature
}

// NewGate returns the gate of a manager.
func NewGate(table []Feature, swarm Swarm) *Gate {
	g := &Gate{swarm: swarm, byRequest: map[protoreflect.FullName]*Feature{}}
	for _, f := range table {
		for _, rpc := range f.OpenRPCs {
			g.byRequest[requestOf(rpc.Method)] = nil
		}
		for _, rpc := range f.RPCs {
			g.byRequest[requestOf(rpc.Method)] = &f
		}
		if f.Requested != nil || len(f.Settings) > 0 {
			g.byContent = append(g.byContent, &f)
		}
	}
	return g
}

// requestOf returns the request type of a method such as "/skep.v1.Rollout/Pause", or "".
func requestOf(fullMethod string) protoreflect.FullName {
	name := strings.ReplaceAll(strings.TrimPrefix(fullMethod, "/"), "/", ".")
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	if method, ok := found.(protoreflect.MethodDescriptor); ok {
		return method.Input().FullName()
	}
	return ""
}

// Screen returns an error if request uses a feature that the swarm cannot support now. An empty
// request stands for the opening of a stream.
func (g *Gate) Screen(request proto.Message) error {
	if name := proto.MessageName(request); name.Parent() == ownPackage {
		f, listed := g.byRequest[name]
		if !listed {
			return model.Errorf(model.Internal, "%s belongs to no feature: report this bug", name)
		}
		if f != nil {
			if err := g.admit(f); err != nil {
				return err
			}
		}
	}
	for _, f := range g.byContent {
		if !f.usedBy(request) {
			continue
		}
		if err := g.admit(f); err != nil {
			return err
		}
	}
	return nil
}

func (g *Gate) admit(f *Feature) error {
	if f.Trial == RefusedInTrial && g.swarm.Mixed() {
		verb := "is"
		if f.Plural {
			verb = "are"
		}
		return model.Errorf(model.Precondition,
			"%s %s unavailable until the takeover finishes: %s; see 'swarmctl takeover status'",
			f.Name, verb, cmp.Or(f.Because, "Docker managers lack the feature"))
	}
	if f.Older == NeedsCapability && g.swarm.Leading() {
		inUse := f.InUse != nil && g.Read != nil && f.InUse(g.Read())
		return g.supported(f.Capability, inUse)
	}
	return nil
}

// Supported returns a Precondition error unless every member is known to have the capability. It
// may be called in a transaction.
func (g *Gate) Supported(capability string) error { return g.supported(capability, false) }

// StillSupported is Supported for a capability that every member has had before. It assumes that a member
// which is down has not been downgraded.
func (g *Gate) StillSupported(capability string) error { return g.supported(capability, true) }

func (g *Gate) supported(capability string, trustAbsent bool) error {
	var remedies []string
	for _, m := range g.swarm.Members() {
		switch {
		case !m.Connected && trustAbsent:
		case !m.Connected:
			remedies = append(remedies, "start or remove the manager at "+m.Addr+", whose version is unknown")
		case !slices.Contains(m.Capabilities, capability):
			remedies = append(remedies, "upgrade the manager at "+m.Addr)
		}
	}
	if len(remedies) == 0 {
		return nil
	}
	slices.Sort(remedies)
	return model.Errorf(model.Precondition, "%s must be supported by every manager: %s",
		capability, strings.Join(remedies, "; "))
}

// Capabilities returns what a manager with this table reports to its peers.
func Capabilities(table []Feature) []string {
	var names []string
	for _, f := range table {
		if f.Capability != "" {
			names = append(names, f.Capability)
		}
	}
	return names
}
