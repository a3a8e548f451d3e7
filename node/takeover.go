package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/docker/takeover"
	"skep/internal/machine/pairing/pairingnode"
	"skep/internal/project/reservednames"
	"skep/internal/project/reservednames/reservednamesnode"
)

const (
	// dockerBackupFile holds the engine's swarm directory from before the takeover.
	dockerBackupFile = "docker-swarm.tar.gz"
	// dismissalInterval is how often a node without a leader asks its engine whether the
	// takeover was reverted.
	dismissalInterval = time.Second
)

// errReverted stops a node whose swarm was handed back to Docker.
var errReverted = errors.New("the takeover was reverted")

// takeoverState is the part of state.json that describes a takeover.
type takeoverState struct {
	// Active is set once this node has taken part in a takeover or a revert.
	Active bool `json:"active,omitempty"`
	// Advertise is the engine's advertised host, the default for this node's.
	Advertise string `json:"advertise,omitempty"`
	// Hostname distinguishes this node from its engine while the two are listed separately.
	Hostname string `json:"hostname,omitempty"`
	// Reverted keeps a leftover --takeover flag from starting another takeover.
	Reverted bool `json:"reverted,omitempty"`
}

func (n *node) applyTakeover(t takeoverState) {
	if t.Active {
		n.takePart()
	}
	if host, _ := splitOptionalPort(n.cfg.Listen); host == "" || net.ParseIP(host).IsUnspecified() {
		n.cfg.Advertise = cmp.Or(n.cfg.Advertise, t.Advertise)
	}
	if n.cfg.Executor == executorNone { // otherwise placement constraints depend on the name
		n.cfg.Hostname = cmp.Or(n.cfg.Hostname, t.Hostname)
	}
}

// takePart records that this node takes part in a takeover, and reports whether that is new.
func (n *node) takePart() bool {
	first := !n.tookPart.Swap(true)
	if first {
		close(n.takingPart)
	}
	return first
}

// beginTakeover checks and backs up the engine's swarm, and configures this node to join
// it as a manager. It joins drained, because a Docker leader would assign it containers.
func (n *node) beginTakeover(ctx context.Context) error {
	info, err := n.engine.Info(ctx)
	if err != nil {
		return err
	}
	engine, err := takeover.Connect(ctx, info)
	if err != nil {
		return err
	}
	defer engine.Close()
	report, err := engine.Check(ctx, n.engine, n.cfg.IgnoreAuthorizationPlugins)
	if err != nil {
		return err
	}
	if len(report.Blockers) > 0 {
		return fmt.Errorf("cannot take over the swarm: %s", strings.Join(report.Blockers, "; "))
	}
	for _, finding := range append(report.Warnings, report.Restarts...) {
		n.cfg.Log.WarnContext(ctx, "takeover check", slog.String("finding", finding))
	}
	if err := engine.Backup(n.dir.join(dockerBackupFile)); err != nil {
		return err
	}
	n.cfg.Log.InfoContext(ctx, "backed up Docker's swarm directory", slog.String("file", n.dir.join(dockerBackupFile)))
	t := takeoverState{Active: true, Advertise: info.Swarm.NodeAddr, Hostname: info.Name + "-skep"}
	n.applyTakeover(t)
	n.cfg.JoinAddr, n.cfg.JoinToken, n.cfg.Availability = report.JoinAddr, report.JoinToken, api.NodeSpec_DRAIN
	return n.dir.save(state{Managers: []string{report.JoinAddr}, Takeover: t})
}

// describeHost implements manager.Config.DescribeHost. A revert calls it first, so it
// also enrolls the managers that were added after the takeover.
func (n *node) describeHost(ctx context.Context) (*skep.DescribeHostResponse, error) {
	if n.engine == nil {
		return &skep.DescribeHostResponse{}, nil
	}
	info, err := n.engine.Info(ctx)
	if err != nil {
		return nil, err
	}
	r := &skep.DescribeHostResponse{EngineNodeId: info.Swarm.NodeID, EngineSocket: n.engine.Socket(), EngineJoinAddr: takeover.JoinAddr(info)}
	if s := n.dockerAPI; s != nil {
		r.ApiSocket, r.ApiSocketId = s.path, s.id
	}
	return r, n.dir.edit(func(s *state) bool {
		s.Takeover.Active = true
		return n.takePart()
	})
}

// pairingPaused reports whether the engine may be a manager of this swarm.
func (n *node) pairingPaused() bool {
	m := n.role.manager.Load()
	if !n.tookPart.Load() || m == nil {
		return false
	}
	return m.Mixed() || !m.Initialized() // without the swarm's state, a manager cannot tell
}

// awaitRevert returns errReverted once Docker has dismissed this node, or nil when ctx is
// canceled.
func (n *node) awaitRevert(ctx context.Context) error {
	if n.engine == nil || !await(ctx, 0, n.takingPart, nil) {
		return nil
	}
	for await(ctx, dismissalInterval, nil, nil) {
		m := n.role.manager.Load()
		working := n.registered.Load() && (n.pairing.engineID() != "" || m != nil && m.NotReadyReason() == "")
		if working || !n.dismissed(ctx) {
			continue
		}
		if err := pairingnode.ForgetLocalAddr(ctx, n.engine); err != nil {
			n.cfg.Log.WarnContext(ctx, "the Docker Engine keeps its address even if the machine gets another", slog.Any("error", err))
		}
		return errReverted
	}
	return nil
}

func (n *node) dismissed(ctx context.Context) bool {
	info, err := n.engine.Info(ctx)
	if err != nil {
		return false
	}
	engine, err := takeover.Connect(ctx, info)
	if err != nil {
		return false
	}
	defer engine.Close()
	return engine.Dismissed(ctx, n.identity.ClusterID(), n.identity.NodeID())
}

// completeRevert deletes this node's swarm state, except for the backup. It is idempotent.
func (n *node) completeRevert(ctx context.Context) error {
	n.removeFirewall()
	n.removeRelay()
	n.removeTunnels()
	n.uninstallImageCertificate()
	if n.engine != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout)
		defer cancel()
		if err := reservednamesnode.RemoveAll(ctx, n.engine.Docker(ctx)); err != nil {
			n.cfg.Log.WarnContext(ctx, "placeholders may remain", slog.String("remedy", reservednames.RemoveCommand), slog.Any("error", err))
		}
	}
	if err := n.dir.save(state{Takeover: takeoverState{Reverted: true}}); err != nil {
		return err
	}
	n.cfg.Log.InfoContext(ctx, "the swarm was handed back to Docker; to use swarmd again, remove its state directory", slog.String("dir", n.dir.path))
	return n.dir.removeSwarmFiles()
}
