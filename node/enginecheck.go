package node

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/ca"
	"skep/client"
	"skep/internal/machine/pairing/pairingnode"
)

// checkEngine rejects an engine that is unreachable, in another swarm or unable to join one.
// It runs before this node becomes a member, so that a failure leaves nothing to clean up.
// root is the root CA of the swarm at JoinAddr, or nil for a new swarm.
func (n *node) checkEngine(ctx context.Context, root *ca.Root) error {
	if n.engine == nil || n.cfg.Takeover {
		return nil
	}
	m, err := pairingnode.QueryMembership(ctx, n.engine)
	if err != nil {
		return err
	}
	if !m.Joined {
		return n.engine.CheckFirewall(ctx)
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
	conn, err := client.Dial(n.cfg.JoinAddr, ca.JoinCredentials(root, n.cfg.Now), grpc.WithContextDialer(n.machine.dialTCP))
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = api.NewNodeCAClient(conn).NodeCertificateStatus(ctx, &api.NodeCertificateStatusRequest{NodeId: id})
	return err
}
