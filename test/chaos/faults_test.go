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

// faultDuration is how long each fault lasts.
const faultDuration = 4 * time.Second

// Faults 2, 3, 4, 15, 17 and 46 run in sequence under the same load. The test reports the longest gap
// between acknowledged writes for each.
func TestProcessAndNetworkFaults(t *testing.T) {
	ctx, s := newSwarm(t, 3, 2)
	if err := s.Deploy(ctx, "hello", replicas); err != nil {
		t.Fatal(err)
	}
	tasks, err := s.Tasks(ctx, s.Nodes[0])
	if err != nil || len(tasks) != replicas {
		t.Fatalf("%d tasks run, not %d: %v", len(tasks), replicas, err)
	}
	l, finish := load(ctx, t, s)
	report("%-34s %-14s %13s %12s", "fault", "leader", "longest gap", "recovery")
	for i, f := range otherFaults(ctx, s) {
		if !t.Run(f.name, func(t *testing.T) { survive(ctx, t, s, l, strconv.Itoa(i+1), f, tasks) }) {
			break // the swarm may be broken
		}
	}
	finish()
	checkHistory(ctx, t, s, l)
}

// otherFault is a reversible fault.
type otherFault struct {
	name string
	// keepsLeader means that the fault must not cause an election.
	keepsLeader bool
	inject      func(leader, follower *Node) error
	repair      func(leader, follower *Node) error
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
		{"follower inbound dropped", true,
			func(_, n *Node) error { return n.DropInbound() },
			func(_, n *Node) error { return n.Heal() }},
		{"follower outbound dropped", true,
			func(_, n *Node) error { return n.DropOutbound() },
			func(_, n *Node) error { return n.Heal() }},
		{"leader inbound dropped", false,
			func(n, _ *Node) error { return n.DropInbound() },
			func(n, _ *Node) error { return n.Heal() }},
		{"leader outbound dropped", false,
			func(n, _ *Node) error { return n.DropOutbound() },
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
		{"a follower changes address", true,
			func(_, n *Node) error { return inOrder(n.Kill, n.move(101), n.start(s)) },
			nothing},
		{"the leader changes address", false,
			func(n, _ *Node) error { return inOrder(n.Kill, n.move(102), n.start(s)) },
			nothing},
		{"one takes another's address", false,
			func(a, b *Node) error {
				was := a.lastOctet()
				return inOrder(a.Kill, a.move(103), a.start(s), func() error { return s.AwaitHealthy(ctx, timeout) }, b.Kill, b.move(was), b.start(s))
			},
			nothing},
		{"all rotate addresses", false,
			func(_, _ *Node) error {
				var kill, move, start []func() error
				for i, n := range s.Nodes[:s.Managers] {
					kill = append(kill, n.Kill)
					move = append(move, n.move(s.Nodes[(i+1)%s.Managers].lastOctet()))
					start = append(start, n.start(s))
				}
				return inOrder(slices.Concat(kill, move, start)...)
			},
			nothing},
	}
}

// survive injects and repairs f, then checks that the swarm has recovered.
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
	if err := f.inject(leader, follower); err != nil {
		t.Fatal(err)
	}
	gap, err := longestGap(ctx, l, faultDuration)
	if err != nil {
		t.Fatal(err)
	}
	repaired := time.Now()
	if err := f.repair(leader, follower); err != nil {
		t.Fatal(err)
	}
	if err := s.AwaitHealthy(ctx, timeout); err != nil {
		t.Fatal(err)
	}
	recovery := time.Since(repaired)
	after, err := s.Leader(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	report("%-34s %-14s %13v %12v", f.name, leader.Name+" → "+after.Name, ms(gap), ms(recovery))
	if f.keepsLeader && after != leader && !testing.Short() {
		t.Errorf("leader changed from %s to %s", leader.Name, after.Name)
	}
	if err := checkTasks(ctx, s, tasks); err != nil {
		t.Error(err)
	}
	if err := eventually(ctx, timeout, "all manager addresses are current", func(ctx context.Context) error { return checkAddresses(ctx, s) }); err != nil {
		t.Error(err)
	}
}

// longestGap returns the longest gap between acknowledged writes over d. It waits for the final gap to
// end.
func longestGap(ctx context.Context, l *Load, d time.Duration) (time.Duration, error) {
	var gap time.Duration
	for began := time.Now(); time.Since(began) < d; {
		since := time.Now()
		select {
		case at := <-l.Next():
			gap = max(gap, at.Sub(since))
		case <-time.After(30 * time.Second):
			return 0, fmt.Errorf("no write was acknowledged for 30 s; client errors:\n%s", l.errorSummary())
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	return gap, nil
}

// checkAddresses checks that every manager reports the current manager addresses.
func checkAddresses(ctx context.Context, s *Swarm) error {
	for _, n := range s.Nodes[:s.Managers] {
		h, err := n.Health(ctx)
		if err != nil {
			return err
		}
		for _, m := range h.Managers {
			i := slices.IndexFunc(s.Nodes, func(n *Node) bool { return n.Name == m.Hostname })
			if i < 0 || s.Nodes[i].Addr != m.Addr {
				return fmt.Errorf("%s lists %s at %s", n.Name, m.Hostname, m.Addr)
			}
		}
	}
	return nil
}

func (n *Node) move(last int) func() error { return func() error { return n.Move(last) } }

func (n *Node) start(s *Swarm) func() error { return func() error { return s.Start(n) } }

// lastOctet returns the last octet of the node's address.
func (n *Node) lastOctet() int {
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
