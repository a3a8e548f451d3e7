package pairingnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"skep/ca"
	"skep/internal/engine/localengine"
	"skep/internal/state/pair"
)

// Membership is an engine's view of its swarm.
type Membership struct {
	// Joined is false if the engine is in no swarm.
	Joined bool
	// NodeID is empty until the engine has a certificate.
	NodeID string

	active    bool
	failed    bool
	challenge string
	dataDir   string
	// addr is the advertised address. Either address is empty if it is unknown.
	addr, dataPathAddr string
	managers           []string // as HOST:PORT, sorted
	authorization      []string // plugins
	registries         *registry.ServiceConfig
	// file is the path of the membership file, and stored its content.
	file   string
	stored storedMembership
}

// givenAddr returns the advertised address, or "" if the engine has chosen it itself.
func (m Membership) givenAddr() string {
	if m.stored.AdvertiseAddr == "" {
		return ""
	}
	return m.addr
}

func (m Membership) certificates() certificates {
	return certificates{dataDir: m.dataDir, nodeID: m.NodeID}
}

// certifiedNode returns the node whose certificate the engine has, or "". Unlike NodeID, it outlasts the engine's agent.
func (m Membership) certifiedNode() string {
	chain, err := os.ReadFile(filepath.Join(m.certificates().used(), certificateFile))
	if err != nil {
		return ""
	}
	leaf, err := ca.Leaf(chain)
	if err != nil {
		return ""
	}
	return leaf.Subject.CommonName
}

func (m Membership) hasCertificateOf(nodeID string) bool {
	return nodeID != "" && m.certifiedNode() == nodeID
}

// QueryMembership queries the engine. It fails unless the engine is a worker whose agent runs, or in no swarm.
func QueryMembership(ctx context.Context, e *localengine.Engine) (Membership, error) {
	all, err := e.Info(ctx)
	if err != nil {
		return Membership{}, err
	}
	info := all.Swarm
	switch {
	case info.ControlAvailable || info.LocalNodeState == swarm.LocalNodeStateLocked:
		return Membership{}, fmt.Errorf("the Docker Engine at %s is a manager of another swarm: take it out of that swarm with 'docker swarm leave', omit --engine, or use --takeover to keep that swarm", e.Socket())
	case isStopping(all):
		return Membership{}, fmt.Errorf("the Docker Engine at %s is shutting down or leaving its swarm: if this lasts, restart it", e.Socket())
	case all.LiveRestoreEnabled:
		return Membership{}, fmt.Errorf("the Docker Engine at %s has live-restore enabled, which Docker does not support in a swarm: turn it off in daemon.json", e.Socket())
	}
	m := Membership{
		Joined:  info.LocalNodeState != swarm.LocalNodeStateInactive,
		NodeID:  info.NodeID,
		dataDir: all.DockerRootDir,
		active:  info.LocalNodeState == swarm.LocalNodeStateActive,
		failed:  info.LocalNodeState == swarm.LocalNodeStateError,

		authorization: all.Plugins.Authorization,
		registries:    all.RegistryConfig,
	}
	m.file = membershipFile(all)
	m.stored = readMembership(m.file)
	m.addr, m.dataPathAddr = info.NodeAddr, m.stored.dataPathAddr(info.NodeAddr)
	for _, peer := range info.RemoteManagers {
		if challenge, ok := strings.CutPrefix(peer.NodeID, pair.ChallengePrefix); ok {
			m.challenge = challenge
		} else {
			m.managers = append(m.managers, peer.Addr)
		}
	}
	slices.Sort(m.managers)
	// An agent that runs has a node ID, or else the address of the manager that it asks for one.
	agentHasExited := m.Joined && info.NodeID == "" && len(info.RemoteManagers) == 0
	if !agentHasExited && !m.failed {
		return m, nil
	}
	reason := fmt.Sprintf("the Docker Engine at %s has not finished leaving its swarm: if this lasts, finish that with 'docker swarm leave'", e.Socket())
	if m.failed {
		reason = fmt.Sprintf("the Docker Engine at %s has a failed swarm membership: if this lasts, reset it with 'docker swarm leave': %s", e.Socket(), info.Error)
	}
	if agentHasExited {
		return Membership{}, unfinishedError{reason: reason, membership: m}
	}
	return Membership{}, errors.New(reason)
}

// membershipFile exists from an engine's join to the end of its leave.
func membershipFile(info system.Info) string {
	return filepath.Join(info.DockerRootDir, "swarm", "docker-state.json")
}

// isStopping reports whether an engine only seems to be in no swarm. While it shuts down, it has stopped its agent but
// still accepts a join. It would then start tasks, and never exit.
func isStopping(info system.Info) bool {
	if info.Swarm.LocalNodeState != swarm.LocalNodeStateInactive {
		return false
	}
	_, err := os.Stat(membershipFile(info))
	return err == nil
}

// joinDrained joins the engine as a drained worker, so that it gets no tasks until it
// has the labels and the role of its pair.
func joinDrained(ctx context.Context, e *localengine.Engine, manager, token, advertise, dataPath string) error {
	_, err := e.Docker(ctx).SwarmJoin(ctx, client.SwarmJoinOptions{
		ListenAddr:    "0.0.0.0", // required, although a worker serves no API
		AdvertiseAddr: advertise,
		DataPathAddr:  dataPath,
		RemoteAddrs:   []string{manager},
		JoinToken:     token,
		Availability:  swarm.NodeAvailabilityDrain,
	})
	if err != nil {
		return fmt.Errorf("join the Docker Engine to the manager at %s: %w", manager, err)
	}
	return nil
}
