package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"golang.org/x/sync/errgroup"

	"skep/model"
	"skep/rpc"
)

// leftFile marks the state directory of a node that has left its swarm. It is a file of its
// own, so that an operator can remove it.
const leftFile = "left"

// remainOut handles the start of a node that has left its swarm or handed it back to Docker.
// It returns false if the node may go on to run as a member.
func (n *node) remainOut(ctx context.Context, known state) (bool, error) {
	if known.Takeover.Reverted {
		if err := n.completeRevert(ctx); err != nil {
			return true, err
		}
	}
	reason, err := n.whyOut(known)
	if reason == "" {
		return known.Takeover.Reverted, err
	}
	return true, n.stayOut(ctx, reason)
}

// whyOut returns why Config.NoRejoin keeps the node out of any swarm, or "" if it does not.
func (n *node) whyOut(known state) (string, error) {
	if !n.cfg.NoRejoin {
		return "", nil
	}
	if known.Takeover.Reverted {
		return fmt.Sprintf("the swarm was handed back to Docker: use Docker's own socket "+
			"('docker context use default') and run 'systemctl disable --now swarmd.socket swarmd'; "+
			"to use swarmd again, stop it and remove %s", n.dir.path), nil
	}
	left, err := n.dir.has(leftFile)
	if !left {
		return "", err
	}
	return fmt.Sprintf("this node has left its swarm; to join or initialize one, "+
		"check the flags in /etc/default/swarmd, remove %s and restart swarmd", n.dir.join(leftFile)), nil
}

// clearLeft removes leftFile from the directory of a node that is a member again.
func (d *stateDir) clearLeft() error {
	if left, err := d.has(leftFile); !left {
		return err
	}
	return d.remove(leftFile)
}

// stayOut rejects every request with the reason until ctx is canceled. If swarmd exited
// instead, systemd would start it again for each client, and no client would learn why.
func (n *node) stayOut(ctx context.Context, reason string) error {
	n.starting.Store(&reason)
	n.cfg.Log.WarnContext(ctx, "this node stays out of every swarm", slog.String("reason", reason))
	group, ctx := errgroup.WithContext(ctx)
	stop, err := n.socket.serve(group, rpc.Config{
		Credentials: rpc.LocalCredentials(nil),
		Local:       func() rpc.Identity { return rpc.Identity{} },
		Unknown:     func(string) error { return model.Errorf(model.Precondition, "%s", reason) },
		Now:         n.cfg.Now,
		Log:         n.cfg.Log,
		Metrics:     n.grpcMetrics,
	})
	if err != nil {
		return err
	}
	<-ctx.Done()
	return errors.Join(stop(drainTimeout), group.Wait())
}
