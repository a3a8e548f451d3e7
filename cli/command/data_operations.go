package command

import (
	"context"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/cli/output"
)

// maxStarts limits the requests to start one operation while their outcome stays unknown.
const maxStarts = 3

// dataOperation is a move or a restore.
type dataOperation interface {
	GetId() string
	GetTo() *skep.MoveEndpoint
}

// DataOperations starts and follows the moves or the restores of a swarm.
type DataOperations[R dataOperation] struct {
	// Name is "move" or "restore".
	Name string
	// Describe names the data of an operation.
	Describe func(R) string
	List     func(context.Context) ([]R, error)
}

func (o DataOperations[R]) see() string { return "swarmctl volume " + o.Name + "s" }

// StartOnce calls start, and returns the operations of a plan. If the outcome of that call is unknown, the leader's
// records decide whether to repeat it: a second restore would discard what was written since the first.
func (o DataOperations[R]) StartOnce(ctx context.Context, p Poller, plan []R, start func() ([]R, error)) ([]R, error) {
	earlier, err := o.List(ctx)
	if err != nil {
		return nil, err
	}
	for starts := 1; ; starts++ {
		started, failure := start()
		uncertain := MayHaveBeenApplied(failure)
		switch {
		case failure == nil:
			return started, nil
		case ctx.Err() != nil:
			return nil, Exitf(ExitInterrupted, "interrupted; the leader may have begun the %s, see '%s'", o.Name, o.see())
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
func (o DataOperations[R]) findStarted(ctx context.Context, p Poller, plan, earlier []R) (started []R, _ error) {
	planned := func(r R) bool {
		return slices.ContainsFunc(plan, func(want R) bool {
			return o.Describe(want) == o.Describe(r) && want.GetTo().GetNodeId() == r.GetTo().GetNodeId()
		})
	}
	err := p.Follow(ctx, o.Name, o.see(), func(ctx context.Context) (output.Step, error) {
		all, err := o.List(ctx)
		started = slices.DeleteFunc(all, func(r R) bool { return indexOfOperation(earlier, r) >= 0 || !planned(r) })
		return output.Step{Reached: true}, err
	})
	return started, err
}

// Await follows some operations until their progress is reached, and updates them.
func (o DataOperations[R]) Await(ctx context.Context, p Poller, followed []R, progress func([]R) output.Step) error {
	return p.Follow(ctx, o.Name, o.see(), func(ctx context.Context) (output.Step, error) {
		all, err := o.List(ctx)
		if err != nil {
			return output.Step{}, err
		}
		for i, r := range followed {
			at := indexOfOperation(all, r)
			if at < 0 {
				return output.Step{}, fmt.Errorf("the swarm no longer knows the %s: see 'swarmctl volume ls'", o.Name)
			}
			followed[i] = all[at]
		}
		return progress(followed), nil
	})
}

func indexOfOperation[R dataOperation](all []R, r R) int {
	return slices.IndexFunc(all, func(o R) bool { return o.GetId() == r.GetId() })
}
