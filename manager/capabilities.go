package manager

import (
	"slices"
	"strings"
	"sync"

	"skep/api/skep"
	"skep/model"
	"skep/rpc/insight"
)

// A capability names replicated data that older managers cannot apply or would misinterpret. Code
// that writes such data must call requireCapability first. Names are never reused or withdrawn.
const (
	// capabilityPairing covers the records that pair a swarmd with a Docker Engine.
	capabilityPairing = "pairing"
)

// localBuild returns the description that this manager sends to its peers.
func (m *Manager) localBuild() *skep.Build {
	return &skep.Build{Version: m.cfg.Version, Capabilities: []string{capabilityPairing}}
}

// builds holds the build that each manager reported when it last connected. A manager reconnects
// whenever it restarts, so upgrades and downgrades are both noticed.
type builds struct {
	mu     sync.Mutex
	byNode map[string]*skep.Build // nil for managers that predate the exchange
}

func (b *builds) set(nodeID string, build *skep.Build) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byNode == nil {
		b.byNode = map[string]*skep.Build{}
	}
	b.byNode[nodeID] = build
}

func (b *builds) get(nodeID string) (build *skep.Build, connected bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	build, connected = b.byNode[nodeID]
	return build, connected
}

// requireCapability returns a Precondition error unless every member, including learners, is known
// to have the capability. It does not read the store, so it may be called in a transaction.
func (m *Manager) requireCapability(capability string) error {
	var remedies []string
	for _, member := range (group{m}).Members() {
		switch build, connected := m.builds.get(member.GetNodeId()); {
		case !connected:
			remedies = append(remedies, "start or remove the manager at "+member.GetAddr()+", whose version is unknown")
		case !slices.Contains(build.GetCapabilities(), capability):
			remedies = append(remedies, "upgrade the manager at "+member.GetAddr())
		}
	}
	if len(remedies) == 0 {
		return nil
	}
	slices.Sort(remedies)
	return model.Errorf(model.Precondition, "%s must be supported by every manager: %s", capability, strings.Join(remedies, "; "))
}

// raftHealth returns the raft status with the version that each member reported.
func (m *Manager) raftHealth() insight.Raft {
	status := insight.RaftOf(group{m}.status())
	for i, member := range status.Members {
		build, _ := m.builds.get(member.NodeID)
		status.Members[i].Version = build.GetVersion()
	}
	return status
}
