package chaos

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// settled is for how long a fault that should hardly be noticed lasts.
const settled = 4 * time.Second

// Faults 2, 3, 4, 15, 17 and 46, one after the other under the same load: each is told
// with the longest time that no write was acknowledged once the fault was done.
func TestOtherFaultsAreSurvived(t *testing.T) {
	ctx, s := newSwarm(t, 3, 2)
	if err := s.Deploy(ctx, "hello", replicas); err != nil {
		t.Fatal(err)
	}
	tasks, err := s.Tasks(ctx, s.Nodes[0])
	if err != nil || len(tasks) != replicas {
		t.Fatalf("%d tasks run, not %d: %v", len(tasks), replicas, err)
	}
	l, finish := load(ctx, t, s)
	say("%-34s %-14s %13s %12s", "fault", "leader", "longest gap", "whole again")
	for i, f := range otherFaults(ctx, s) {
		if !t.Run(f.name, func(t *testing.T) { survive(ctx, t, s, l, strconv.Itoa(i+1), f, tasks) }) {
			break // the swarm may be in pieces
		}
	}
	finish()
	judge(ctx, t, s, l)
}

// otherFault is one that is done to the leader or to a follower, and undone.
type otherFault struct {
	name string
	// calm says that the leader has to stay, and hardly anybody to notice.
	calm bool
	hurt func(leader, follower *Node) error
	mend func(leader, follower *Node) error
}

func otherFaults(ctx context.Context, s *Swarm) []otherFault {
	nothing := func(_, _ *Node) error { return nil }
	return []otherFault{
		{"kill -9 of a follower", true,
			func(_, n *Node) error { return n.Kill() },
			func(_, n *Node) error { return s.Start(n) }},
		{"kill -9 of a worker", true,
			func(_, _ *Node) error { return s.Nodes[3].Kill() },
			func(_, _ *Node) error { return s.Start(s.Nodes[3]) }},
		{"a follower hears nobody", true,
			func(_, n *Node) error { return n.Deafen() },
			func(_, n *Node) error { return n.Heal() }},
		{"nobody hears a follower", true,
			func(_, n *Node) error { return n.Silence() },
			func(_, n *Node) error { return n.Heal() }},
		{"the leader hears nobody", false,
			func(n, _ *Node) error { return n.Deafen() },
			func(n, _ *Node) error { return n.Heal() }},
		{"nobody hears the leader", false,
			func(n, _ *Node) error { return n.Silence() },
			func(n, _ *Node) error { return n.Heal() }},
		{"a follower loses 1 % of packets", true,
			func(_, n *Node) error { return n.Lose(1) },
			func(_, n *Node) error { return n.Heal() }},
		{"a follower loses 10 % of packets", false,
			func(_, n *Node) error { return n.Lose(10) },
			func(_, n *Node) error { return n.Heal() }},
		{"a follower loses 50 % of packets", false,
			func(_, n *Node) error { return n.Lose(50) },
			func(_, n *Node) error { return n.Heal() }},
		{"the leader loses 50 % of packets", false,
			func(n, _ *Node) error { return n.Lose(50) },
			func(n, _ *Node) error { return n.Heal() }},
		{"kill -9 of all managers", false,
			func(_, _ *Node) error {
				for _, n := range s.Nodes[:s.Managers] {
					if err := n.Signal(syscall.SIGKILL); err != nil {
						return err
					}
				}
				for _, n := range s.Nodes[:s.Managers] {
					<-n.ended
					if err := s.Start(n); err != nil {
						return err
					}
				}
				return nil
			},
			nothing},
		{"a follower has another address", true,
			func(_, n *Node) error { return inOrder(n.Kill, n.move(101), n.start(s)) },
			nothing},
		{"the leader has another address", false,
			func(n, _ *Node) error { return inOrder(n.Kill, n.move(102), n.start(s)) },
			nothing},
		{"one moves to where another was", false,
			func(a, b *Node) error {
				was := a.number()
				return inOrder(a.Kill, a.move(103), a.start(s), func() error { return s.Whole(ctx, patience) }, b.Kill, b.move(was), b.start(s))
			},
			nothing},
		{"all take the next one's place", false,
			func(_, _ *Node) error {
				var kill, move, start []func() error
				for i, n := range s.Nodes[:s.Managers] {
					kill = append(kill, n.Kill)
					move = append(move, n.move(s.Nodes[(i+1)%s.Managers].number()))
					start = append(start, n.start(s))
				}
				return inOrder(slices.Concat(kill, move, start)...)
			},
			nothing},
	}
}

// survive checks that a fault is survived.
func survive(ctx context.Context, t *testing.T, s *Swarm, l *Load, round string, f otherFault, tasks map[string]Process) {
	t.Helper()
	leader, err := s.Leader(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Renew(ctx, round, leader.clients().Control); err != nil {
		t.Fatal(err)
	}
	follower := s.Nodes[(slices.Index(s.Nodes, leader)+1)%s.Managers]
	if err := f.hurt(leader, follower); err != nil {
		t.Fatal(err)
	}
	gap, err := longest(ctx, l, settled)
	if err != nil {
		t.Fatal(err)
	}
	mended := time.Now()
	if err := f.mend(leader, follower); err != nil {
		t.Fatal(err)
	}
	if err := s.Whole(ctx, patience); err != nil {
		t.Fatal(err)
	}
	whole := time.Since(mended)
	after, err := s.Leader(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	say("%-34s %-14s %13v %12v", f.name, leader.Name+" → "+after.Name, ms(gap), ms(whole))
	if f.calm && after != leader && !testing.Short() {
		t.Errorf("%s led before, now %s does", leader.Name, after.Name)
	}
	if err := same(ctx, s, tasks); err != nil {
		t.Error(err)
	}
	if err := eventually(ctx, patience, "every manager knows where all are", func(ctx context.Context) error { return known(ctx, s) }); err != nil {
		t.Error(err)
	}
}

// longest returns the longest time without an acknowledged write within d and, if there
// is none at the end of it, until there is one.
func longest(ctx context.Context, l *Load, d time.Duration) (time.Duration, error) {
	var gap time.Duration
	for began := time.Now(); time.Since(began) < d; {
		since := time.Now()
		select {
		case at := <-l.Next():
			gap = max(gap, at.Sub(since))
		case <-time.After(30 * time.Second):
			return 0, fmt.Errorf("no write was acknowledged for 30 s; clients were told:\n%s", l.told())
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	return gap, nil
}

// known checks that every manager knows the addresses that the managers have.
func known(ctx context.Context, s *Swarm) error {
	for _, n := range s.Nodes[:s.Managers] {
		h, err := n.Health(ctx)
		if err != nil {
			return err
		}
		for _, m := range h.Managers {
			i := slices.IndexFunc(s.Nodes, func(n *Node) bool { return n.Name == m.Hostname })
			if i < 0 || s.Nodes[i].Addr != m.Addr {
				return fmt.Errorf("%s takes %s to be at %s", n.Name, m.Hostname, m.Addr)
			}
		}
	}
	return nil
}

func (n *Node) move(last int) func() error { return func() error { return n.Move(last) } }

func (n *Node) start(s *Swarm) func() error { return func() error { return s.Start(n) } }

// number is the last one of a node's address.
func (n *Node) number() int {
	host, _, _ := strings.Cut(n.Addr, ":")
	last, _ := strconv.Atoi(host[strings.LastIndexByte(host, '.')+1:])
	return last
}

func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
