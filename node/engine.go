package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/client"
	"skep/internal/docker/localengine"
	"skep/internal/state/pair"
)

const (
	// engineCallTimeout bounds a single request about the engine.
	engineCallTimeout = 30 * time.Second
	unpairRetry       = 5 * time.Second
)

// checkEngine rejects an engine that is unreachable or in another swarm. It runs before
// this node becomes a member, so that a failure leaves nothing to clean up. root is the
// root CA of the swarm at JoinAddr, or nil for a new swarm.
func (n *node) checkEngine(ctx context.Context, root *ca.Root) error {
	if n.engine == nil || n.cfg.Takeover {
		return nil
	}
	m, err := n.engine.Membership(ctx)
	if err != nil || !m.Joined {
		return err
	}
	if root != nil && m.NodeID != "" {
		if err := n.lookUpNode(ctx, root, m.NodeID); status.Code(err) != codes.NotFound {
			return err
		}
	}
	return fmt.Errorf("the Docker Engine at %s belongs to another swarm: take it out with 'docker swarm leave', or join that swarm with --join-addr", n.cfg.Engine)
}

// lookUpNode returns NotFound unless the swarm at JoinAddr has the given node.
func (n *node) lookUpNode(ctx context.Context, root *ca.Root, id string) error {
	ctx, cancel := context.WithTimeout(ctx, engineCallTimeout)
	defer cancel()
	conn, err := client.Dial(n.cfg.JoinAddr, ca.JoinCredentials(root, n.cfg.Now), grpc.WithContextDialer(n.dialTCP))
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = api.NewNodeCAClient(conn).NodeCertificateStatus(ctx, &api.NodeCertificateStatusRequest{NodeId: id})
	return err
}

// updatePairing applies the pairing record of this node from a session message.
func (n *node) updatePairing(self *api.Node) {
	record := pair.RecordOf(self)
	if previous := n.pairing.Swap(&record); previous.Engine != record.Engine {
		n.cfg.Log.Info("engine pairing changed", slog.String("engine.id", record.Engine))
		if err := n.dir.edit(func(s *state) bool { s.EngineID = record.Engine; return true }); err != nil {
			n.cfg.Log.Warn("failed to save the engine's node ID", slog.Any("error", err))
		}
	}
	n.wakePairing()
}

func (n *node) wakePairing() {
	select {
	case n.pairingWake <- struct{}{}:
	default:
	}
}

// maintainPairing makes the stored pairing follow Config.Engine until ctx is canceled.
func (n *node) maintainPairing(ctx context.Context) {
	if !await(ctx, 0, n.pairingWake, nil) { // the first session
		return
	}
	if n.engine == nil {
		for *n.pairing.Load() != (pair.Record{}) {
			if err := n.unpair(ctx); err != nil {
				n.cfg.Log.WarnContext(ctx, "failed to unpair the Docker Engine; retrying", slog.Any("error", err))
			}
			if !await(ctx, unpairRetry, n.pairingWake, nil) {
				return
			}
		}
		return
	}
	link := localengine.Link{Engine: n.engine, Node: linkedNode{n}, JoinToken: n.cfg.JoinToken, Wake: n.pairingWake, Paused: n.pairingPaused, Log: n.cfg.Log}
	link.Advertise, _ = splitOptionalPort(n.cfg.Advertise)
	if s := n.dockerAPI; s != nil {
		link.APISocket, link.APISocketID = s.path, s.id
	}
	link.Run(ctx)
}

func (n *node) unpair(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, engineCallTimeout)
	defer cancel()
	conn, _, err := linkedNode{n}.DialManager()
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = skep.NewPairingClient(conn).Unpair(ctx, &skep.UnpairRequest{})
	return err
}

// leaveEngine takes the paired engine out of the swarm, which stops its containers.
func (n *node) leaveEngine(ctx context.Context) error {
	n.stopPairing() // or it would join the engine again
	ctx, cancel := context.WithTimeout(ctx, engineCallTimeout)
	defer cancel()
	return n.engine.Leave(ctx, n.pairing.Load().Engine)
}

// linkedNode implements localengine.Node.
type linkedNode struct{ *node }

// DialManager prefers the local manager. An engine that joins through it advertises the
// manager's address, which is where the other engines look for a gossip peer.
func (n linkedNode) DialManager() (*grpc.ClientConn, string, error) {
	if addr := n.addr.Load(); addr != nil {
		conn, err := n.dialSocket()
		return conn, *addr, err
	}
	addr, ok := n.managers.Pick(rand.Float64())
	if !ok {
		return nil, "", errors.New("no manager is known")
	}
	conn, err := n.dialManager(addr)
	return conn, addr, err
}

func (n linkedNode) JoinedDrained() (bool, error) {
	s, err := n.dir.load()
	return s.EngineJoinedDrained, err
}

func (n linkedNode) SetJoinedDrained(drained bool) error {
	return n.dir.edit(func(s *state) bool {
		changed := s.EngineJoinedDrained != drained
		s.EngineJoinedDrained = drained
		return changed
	})
}
