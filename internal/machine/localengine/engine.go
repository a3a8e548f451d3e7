package localengine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"skep/internal/docker/engineclient"
	"skep/internal/state/pair"
)

const infoTimeout = 10 * time.Second

var errHangs = errors.New(pair.HangProblem)

// Engine is a client for a Docker Engine's unix socket.
type Engine struct {
	socket string
	client *engineclient.Client
	// stamping guards the records of the volumes. A move, a restore and an earlier leader's request may write them at once.
	stamping sync.Mutex
	// kills is kept current by [Disk.Run].
	kills memoryKills
}

// New returns a client for the engine at socket. It does not connect yet.
func New(socket string) (*Engine, error) {
	socket, err := filepath.Abs(socket)
	if err != nil {
		return nil, err
	}
	c, err := engineclient.AtSocket(socket)
	if err != nil {
		return nil, fmt.Errorf("--engine %s: %w", socket, err)
	}
	return &Engine{socket: socket, client: c}, nil
}

// Close closes idle connections.
func (e *Engine) Close() error { return e.client.Close() }

// Docker returns a client for one operation. The caller must neither keep nor close it.
func (e *Engine) Docker(ctx context.Context) *client.Client { return e.client.Current(ctx) }

// Socket returns the absolute path of the engine's socket.
func (e *Engine) Socket() string { return e.socket }

// Info returns the engine's system information.
func (e *Engine) Info(ctx context.Context) (system.Info, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, infoTimeout, errHangs)
	defer cancel()
	r, err := e.client.Current(ctx).Info(ctx, client.InfoOptions{})
	if err != nil && errors.Is(context.Cause(ctx), errHangs) {
		return system.Info{}, fmt.Errorf("%w within %v at %s", errHangs, infoTimeout, e.socket)
	}
	if err != nil {
		return system.Info{}, fmt.Errorf("the Docker Engine at %s is unreachable: start dockerd, or correct --engine: %w", e.socket, err)
	}
	return r.Info, nil
}

// Containers lists the running containers.
func (e *Engine) Containers(ctx context.Context) ([]container.Summary, error) {
	ctx, cancel := context.WithTimeout(ctx, infoTimeout)
	defer cancel()
	r, err := e.client.Current(ctx).ContainerList(ctx, client.ContainerListOptions{})
	return r.Items, err
}

// Membership is an engine's view of its swarm.
type Membership struct {
	// Joined is false if the engine is in no swarm.
	Joined bool
	// NodeID is empty until the engine has a certificate.
	NodeID string

	active    bool
	challenge string
	dataDir   string
	// addr is the advertised address. Either address is empty if it is unknown.
	addr, dataPathAddr string
	managers           []string // as HOST:PORT, sorted
	authorization      []string // plugins
	// file is the path of the membership file, and stored its content.
	file   string
	stored storedMembership
}

func (m Membership) certificates() certificates {
	return certificates{dataDir: m.dataDir, nodeID: m.NodeID}
}

// Membership queries the engine. It fails unless the engine is a worker or in no swarm.
func (e *Engine) Membership(ctx context.Context) (Membership, error) {
	all, err := e.Info(ctx)
	if err != nil {
		return Membership{}, err
	}
	info := all.Swarm
	switch {
	case info.ControlAvailable || info.LocalNodeState == swarm.LocalNodeStateLocked:
		return Membership{}, fmt.Errorf("the Docker Engine at %s is a manager of another swarm: take it out of that swarm with 'docker swarm leave', omit --engine, or use --takeover to keep that swarm", e.socket)
	case info.LocalNodeState == swarm.LocalNodeStateError:
		return Membership{}, fmt.Errorf("the Docker Engine at %s has a failed swarm membership: reset it with 'docker swarm leave': %s", e.socket, info.Error)
	case isStopping(all):
		return Membership{}, fmt.Errorf("the Docker Engine at %s is shutting down or leaving its swarm: if this lasts, restart it", e.socket)
	case all.LiveRestoreEnabled:
		return Membership{}, fmt.Errorf("the Docker Engine at %s has live-restore enabled, which Docker does not support in a swarm: turn it off in daemon.json", e.socket)
	}
	m := Membership{
		Joined:  info.LocalNodeState != swarm.LocalNodeStateInactive,
		NodeID:  info.NodeID,
		dataDir: all.DockerRootDir,
		active:  info.LocalNodeState == swarm.LocalNodeStateActive,

		authorization: all.Plugins.Authorization,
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
	return m, nil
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
func (e *Engine) joinDrained(ctx context.Context, manager, token, advertise, dataPath string) error {
	_, err := e.client.Current(ctx).SwarmJoin(ctx, client.SwarmJoinOptions{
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
