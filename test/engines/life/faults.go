package life

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
)

// role names the node that a fault hits, by its part in the round's first operation.
type role string

const (
	leader      role = "the leader"
	source      role = "the database's node"
	destination role = "the destination"
	entry       role = "the client's manager"
)

// harm is something that can happen to a node.
type harm struct {
	name string
	// inject may use the step of the round's first operation.
	inject func(context.Context, *node, *step) error
	// repair is nil if the harm ends by itself.
	repair func(context.Context, *node) error
	// hidesTasks means that a node may be down while its containers run: the victim, or one whose engine was connected to it.
	hidesTasks bool
	// onlySilences means that it ends no container.
	onlySilences bool
	// sparesNode means that it hits only the client.
	sparesNode bool
}

// fault is a row of the table of faults.
type fault struct {
	harm   harm
	victim role
	weight int
	// untilDown means that the operations start once the victim is down, and not before the fault.
	untilDown bool
}

func (f fault) String() string {
	if f.untilDown {
		return fmt.Sprintf("%s %s until it is down", f.harm.name, f.victim)
	}
	return fmt.Sprintf("%s %s", f.harm.name, f.victim)
}

func faults() []fault {
	cutOff := harm{
		name: "cut off", hidesTasks: true, onlySilences: true,
		inject: func(ctx context.Context, n *node, _ *step) error { return n.filter(ctx, "--insert") },
		repair: func(ctx context.Context, n *node) error { return n.filter(ctx, "--delete") },
	}
	freeze := harm{
		name: "freeze swarmd on", hidesTasks: true, onlySilences: true,
		inject: func(_ context.Context, n *node, _ *step) error { return n.swarmd.Process.Signal(syscall.SIGSTOP) },
		repair: func(_ context.Context, n *node) error { return n.swarmd.Process.Signal(syscall.SIGCONT) },
	}
	freezeEngine := harm{
		name: "freeze dockerd on", hidesTasks: true, onlySilences: true,
		inject: func(_ context.Context, n *node, _ *step) error { return n.Freeze() },
		repair: func(_ context.Context, n *node) error { return n.Thaw() },
	}
	freezeBoth := harm{
		name: "freeze dockerd and swarmd on", hidesTasks: true, onlySilences: true,
		inject: func(ctx context.Context, n *node, s *step) error {
			return errors.Join(n.Freeze(), freeze.inject(ctx, n, s))
		},
		repair: func(ctx context.Context, n *node) error { return errors.Join(n.Thaw(), freeze.repair(ctx, n)) },
	}
	kill := harm{
		name:   "kill swarmd on",
		inject: func(_ context.Context, n *node, _ *step) error { return n.killSwarmd() },
		repair: func(ctx context.Context, n *node) error { return n.startSwarmd(ctx) },
	}
	restartEngine := harm{
		name: "restart the engine on", hidesTasks: true,
		inject: func(_ context.Context, n *node, _ *step) error { return n.Restart() },
	}
	signalClient := func(name string, signal syscall.Signal) harm {
		return harm{name: name, sparesNode: true, inject: func(_ context.Context, _ *node, first *step) error {
			first.signals <- signal
			return nil
		}}
	}
	return []fault{
		{harm: cutOff, victim: source, weight: 5, untilDown: true},
		{harm: cutOff, victim: source, weight: 2},
		{harm: cutOff, victim: destination, weight: 2},
		{harm: cutOff, victim: leader, weight: 2},
		{harm: freeze, victim: leader, weight: 5},
		{harm: freeze, victim: source, weight: 1},
		{harm: freeze, victim: destination, weight: 1},
		{harm: freezeEngine, victim: source, weight: 2, untilDown: true},
		{harm: freezeEngine, victim: source, weight: 2},
		{harm: freezeEngine, victim: destination, weight: 1},
		{harm: freezeBoth, victim: source, weight: 2, untilDown: true},
		{harm: freezeBoth, victim: leader, weight: 2},
		{harm: kill, victim: leader, weight: 2},
		{harm: kill, victim: source, weight: 2},
		{harm: kill, victim: destination, weight: 1},
		{harm: kill, victim: entry, weight: 1},
		{harm: restartEngine, victim: source, weight: 2},
		{harm: restartEngine, victim: destination, weight: 1},
		{harm: signalClient("kill swarmctl on", syscall.SIGKILL), victim: entry, weight: 2},
		{harm: signalClient("interrupt swarmctl on", syscall.SIGINT), victim: entry, weight: 1},
	}
}

// awaitDown waits until the other managers list n as down.
func (s *swarm) awaitDown(ctx context.Context, n *node) error {
	return until(ctx, n.Name+" is down", func() error {
		rows, err := s.nodeRows(ctx, s.nodesExcept(n)[0])
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(rows, func(r nodeRow) bool { return r.hostname == n.Name && r.status == "Down" }) {
			return fmt.Errorf("the nodes are %v", rows)
		}
		return nil
	})
}
