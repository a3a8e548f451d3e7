package manager

import (
	"cmp"
	"log/slog"
	"sync"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/health/insight"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// peerVersions holds the version that each manager reported when it last connected. A manager reconnects
// whenever it restarts, so upgrades and downgrades are both noticed.
type peerVersions struct {
	mu     sync.Mutex
	byNode map[string]string
}

// set stores a version, and reports whether it has changed.
func (p *peerVersions) set(nodeID, version string) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byNode == nil {
		p.byNode = map[string]string{}
	}
	old, known := p.byNode[nodeID]
	p.byNode[nodeID] = version
	return !known || old != version
}

func (p *peerVersions) get(nodeID string) (version string, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	version, known = p.byNode[nodeID]
	return version, known
}

// peerConnected notes the version of a manager that has connected.
func (m *Manager) peerConnected(nodeID string, build *skep.Build) {
	if !m.versions.set(nodeID, build.GetVersion()) {
		return
	}
	if err := m.checkPeer(nodeID); err != nil {
		m.cfg.Log.Error("refusing a manager", slog.String("node.id", nodeID), slog.Any("error", err))
	}
}

// checkPeer returns an error if another manager has reported a version that is too old.
func (m *Manager) checkPeer(nodeID string) error {
	version, known := m.versions.get(nodeID)
	if !known {
		return nil
	}
	return featuregate.CheckManager("manager "+cmp.Or(m.hostname(nodeID), nodeID), version, m.Release())
}

// checkMembers returns an error if checkPeer does so for any member.
func (m *Manager) checkMembers() error {
	for _, member := range (group{m}).Members() {
		if err := m.checkPeer(member.GetNodeId()); err != nil {
			return err
		}
	}
	return nil
}

// checkJoining returns an error if a node with that version may not become a manager.
func (m *Manager) checkJoining(version string) error {
	return featuregate.CheckManager("the new manager", version, featuregate.RecordedRelease(m.store.Proposed()))
}

// checkPromotion returns an error if n may not become a manager. It runs in a transaction. A node that does not
// describe the version of its swarmd passes, and is checked when it joins raft.
func (m *Manager) checkPromotion(n *api.Node) error {
	if err := model.CheckPromotion(n); err != nil {
		return err
	}
	version := n.GetDescription().GetEngine().GetEngineVersion()
	isDockersVersion := model.HasRuntime(n, model.RuntimeContainer)
	predatesVersions := pair.EngineID(n) != "" && !pair.WantsEngine(n) // release 0.4.0 or earlier
	isUnknown := version == "" && !predatesVersions
	if isUnknown || isDockersVersion {
		return nil
	}
	return featuregate.CheckManager("node "+state.NodeName(n), version, m.Release())
}

// raftHealth returns the raft status with the version that each member reported.
func (m *Manager) raftHealth() insight.Raft {
	status := insight.RaftOf(group{m}.status())
	for i, member := range status.Members {
		status.Members[i].Version, _ = m.versions.get(member.NodeID)
	}
	return status
}
