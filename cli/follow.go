package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/model"
)

// unlimitedWait is for an operation whose time depends on the amount of data.
const unlimitedWait = 100 * 365 * 24 * time.Hour

// maxStarts limits the requests to start one operation while their outcome stays unknown.
const maxStarts = 3

// follow polls an operation that the leader runs, without a limit and through any manager. poll must be safe to
// repeat, and must use a client from [withClient].
func (p poller) follow(ctx context.Context, name, see string, poll func(context.Context) (step, error)) error {
	return p.await(ctx, operation{
		name: name, see: see, flags: waitFlags{timeout: unlimitedWait},
		poll: func(ctx context.Context) (s step, _ error) {
			attempt := func(ctx context.Context) (err error) {
				s, err = poll(ctx)
				return err
			}
			err := p.conn.withFailover(ctx, func() error { return p.conn.promptly(ctx, attempt) })
			return s, err
		},
	})
}

// mayHaveBeenApplied reports whether a write that has failed may have taken effect nevertheless.
func mayHaveBeenApplied(err error) bool {
	_, noEffect := model.RetryAfter(err)
	return outcomeUnknown(err) || status.Code(err) == codes.Unavailable && !noEffect
}

// dataOperation is a move or a restore.
type dataOperation interface {
	GetId() string
	GetTo() *skep.MoveEndpoint
}

// dataOperations starts and follows the moves or the restores of a swarm.
type dataOperations[R dataOperation] struct {
	// name is "move" or "restore".
	name string
	// describe names the data of an operation.
	describe func(R) string
	list     func(context.Context) ([]R, error)
}

func (o dataOperations[R]) see() string { return "swarmctl volume " + o.name + "s" }

// startOnce calls start, and returns the operations of a plan. If the outcome of that call is unknown, the leader's
// records decide whether to repeat it: a second restore would discard what was written since the first.
func (o dataOperations[R]) startOnce(ctx context.Context, p poller, plan []R, start func() ([]R, error)) ([]R, error) {
	earlier, err := o.list(ctx)
	if err != nil {
		return nil, err
	}
	for starts := 1; ; starts++ {
		started, failure := start()
		uncertain := mayHaveBeenApplied(failure)
		switch {
		case failure == nil:
			return started, nil
		case ctx.Err() != nil:
			return nil, exitf(ExitInterrupted, "interrupted; the leader may have begun the %s, see '%s'", o.name, o.see())
		case starts == 1 && !uncertain:
			return nil, failure
		}
		// A repeated request is refused if an earlier one has arrived late.
		if started, err = o.findStarted(ctx, p, plan, earlier); err != nil || len(started) > 0 {
			return started, err
		}
		if !uncertain || starts == maxStarts {
			return nil, failure
		}
	}
}

// findStarted waits for a leader, and returns the operations of a plan that are not among the earlier ones.
func (o dataOperations[R]) findStarted(ctx context.Context, p poller, plan, earlier []R) (started []R, _ error) {
	planned := func(r R) bool {
		return slices.ContainsFunc(plan, func(want R) bool {
			return o.describe(want) == o.describe(r) && want.GetTo().GetNodeId() == r.GetTo().GetNodeId()
		})
	}
	err := p.follow(ctx, o.name, o.see(), func(ctx context.Context) (step, error) {
		all, err := o.list(ctx)
		started = slices.DeleteFunc(all, func(r R) bool { return indexOfOperation(earlier, r) >= 0 || !planned(r) })
		return step{reached: true}, err
	})
	return started, err
}

// await follows some operations until their progress is reached, and updates them.
func (o dataOperations[R]) await(ctx context.Context, p poller, followed []R, progress func([]R) step) error {
	return p.follow(ctx, o.name, o.see(), func(ctx context.Context) (step, error) {
		all, err := o.list(ctx)
		if err != nil {
			return step{}, err
		}
		for i, r := range followed {
			at := indexOfOperation(all, r)
			if at < 0 {
				return step{}, fmt.Errorf("the swarm no longer knows the %s: see 'swarmctl volume ls'", o.name)
			}
			followed[i] = all[at]
		}
		return progress(followed), nil
	})
}

func indexOfOperation[R dataOperation](all []R, r R) int {
	return slices.IndexFunc(all, func(o R) bool { return o.GetId() == r.GetId() })
}
