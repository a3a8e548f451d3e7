package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/ca"
	"skep/model"
	"skep/rpc"
)

// lockedServer serves the control socket while a manager waits for the unlock key.
type lockedServer struct {
	skep.UnimplementedLocalServer
	files    *ca.Files
	managers []string
	version  string
	// opened is closed once the correct key has been supplied.
	opened chan struct{}
	once   *sync.Once
}

const (
	lockedMessage   = "this manager is locked: its state is encrypted with the swarm's unlock key; supply the key with 'swarmctl cluster unlock'"
	wrongKeyMessage = "wrong unlock key: 'swarmctl cluster unlock-key' on a running manager prints the current key; if the key was rotated while this manager was down, use the earlier one"
)

func (l lockedServer) Status(context.Context, *skep.StatusRequest) (*skep.StatusResponse, error) {
	return &skep.StatusResponse{
		State: skep.StatusResponse_LOCKED, Managers: l.managers, Version: l.version, Message: lockedMessage,
	}, nil
}

// Unlock decrypts the key file. Its errors never include the supplied key.
func (l lockedServer) Unlock(_ context.Context, r *skep.UnlockRequest) (*skep.UnlockResponse, error) {
	key, err := ca.ParseUnlockKey(r.GetUnlockKey())
	if err != nil {
		return nil, err
	}
	switch err := l.files.Unlock(key.Bytes()); {
	case errors.Is(err, ca.ErrWrongKEK):
		return nil, model.Errorf(model.Invalid, wrongKeyMessage)
	case err != nil:
		return nil, err
	}
	l.once.Do(func() { close(l.opened) })
	return &skep.UnlockResponse{}, nil
}

// Leave fails because leaving needs the encrypted state.
func (l lockedServer) Leave(*skep.LeaveRequest, grpc.ServerStreamingServer[skep.LeaveProgress]) error {
	return model.Errorf(model.Precondition, "this manager is locked and cannot stop the tasks that run here: unlock it first with 'swarmctl cluster unlock'; if the key is lost, stop swarmd and its tasks, have another manager remove this node with 'swarmctl node rm --force', and start over with an empty --state-dir")
}

// refuse returns an error without retry advice, since unlocking needs an operator.
func (l lockedServer) refuse(string) error { return status.Error(codes.Unavailable, lockedMessage) }

func errNotLocked() error {
	return model.Errorf(model.Precondition, "this node is not locked: there is nothing to unlock")
}

// unlock decrypts the key file with the configured key. Without one, it waits for an
// Unlock request on the control socket.
func (n *node) unlock(ctx context.Context, managers []string) error {
	if key := n.cfg.UnlockKey; !key.IsZero() {
		err := n.files.Unlock(key.Bytes())
		if errors.Is(err, ca.ErrWrongKEK) {
			return fmt.Errorf("unlock this manager: %s", wrongKeyMessage)
		}
		return err
	}
	l := lockedServer{files: n.files, managers: managers, version: n.cfg.Version, opened: make(chan struct{}), once: &sync.Once{}}
	var group errgroup.Group
	stop, err := n.socket.serve(&group, rpc.Config{
		Credentials: rpc.LocalCredentials(nil),
		Local:       func() rpc.Identity { return rpc.Identity{} },
		Unknown:     l.refuse,
		Now:         n.cfg.Now,
		Log:         n.cfg.Log,
		Metrics:     n.grpcMetrics,
	}, func(r grpc.ServiceRegistrar) { skep.RegisterLocalServer(r, l) })
	if err != nil {
		return err
	}
	defer n.starting.Store(n.starting.Swap(new(lockedMessage)))
	n.cfg.Log.WarnContext(ctx, "this manager is locked; waiting for 'swarmctl cluster unlock'", slog.String("socket", n.cfg.Socket))
	select {
	case <-l.opened:
		n.cfg.Log.InfoContext(ctx, "this manager is unlocked")
	case <-ctx.Done():
		err = ctx.Err()
	}
	return errors.Join(err, stop(drainTimeout), group.Wait())
}
