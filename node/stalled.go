package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
)

// stallRetry is the delay between attempts to assume a role.
const stallRetry = 5 * time.Second

// stall handles err by calling retry periodically until it succeeds or ctx is canceled.
// Meanwhile tasks keep running and the control socket reports text and the latest
// error.
func (n *node) stall(ctx context.Context, text string, err error, retry func() error) error {
	defer n.role.stalled.Store(nil)
	report := func(err error) {
		err = fmt.Errorf("%s: %w", text, err)
		why := err.Error()
		n.role.stalled.Store(&why)
		n.cfg.Log.ErrorContext(ctx, "cannot assume the node's role", slog.Any("error", err), slog.Duration("retry", stallRetry))
	}
	report(err)
	var group errgroup.Group
	stop, err := n.socket.serve(&group, n.socketConfig(), n.registerLocal)
	if err != nil {
		return err
	}
	n.role.markStarted()
	for await(ctx, stallRetry, n.leaving.left, nil) {
		if n.leaving.await(ctx) {
			<-ctx.Done()
			break
		}
		err := retry()
		if err == nil {
			break
		}
		report(err)
	}
	return errors.Join(stop(abortTimeout), group.Wait())
}
