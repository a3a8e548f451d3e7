package manager

import (
	"sync"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/feature"
	"skep/internal/feature/previous"
	"skep/internal/userport/guard"
	"skep/rpc"
	"skep/rpc/insight"
)

// localBuild returns the description that this manager sends to its peers.
func (m *Manager) localBuild() *skep.Build {
	return &skep.Build{Version: m.cfg.Version, Capabilities: previous.Capabilities()}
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

// Screen refuses a request that uses a feature which some manager of the swarm does not support.
// Use it as rpc.Config.Screen.
func (m *Manager) Screen(request proto.Message) error { return m.features.Screen(request) }

// Guard returns what applies the rights of users and audits them. Use it as rpc.Config.Guard.
func (m *Manager) Guard() rpc.Guard {
	return m.audit.Guard(&guard.Guard{Store: m.store, Ask: m.services.links.Ask, Denied: m.Denied})
}

// featureSwarm implements feature.Swarm.
type featureSwarm struct{ *Manager }

func (s featureSwarm) Members() []feature.Member {
	var members []feature.Member
	for _, member := range (group{s.Manager}).Members() {
		build, connected := s.builds.get(member.GetNodeId())
		members = append(members, feature.Member{
			Addr: member.GetAddr(), Connected: connected, Capabilities: build.GetCapabilities(),
		})
	}
	return members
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
