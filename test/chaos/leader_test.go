package chaos

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"skep/internal/testing/linear"
	"skep/internal/testing/testhost"
)

const (
	writers  = 64
	replicas = 10
	// stopped is how long the leader is suspended.
	stopped = 5 * time.Second
	// timeout is the time allowed for the swarm to become healthy again.
	timeout = time.Minute
)

// fault is a reversible fault on the leader.
type fault struct {
	name string
	// inject returns once the fault is in effect.
	inject func(*Node) error
	// lasts is the minimum duration. The fault also lasts until a write succeeds.
	lasts  time.Duration
	repair func(*Swarm, *Node) error
}

func faults() []fault {
	return []fault{
		{"kill -9", (*Node).Kill, 500 * time.Millisecond, func(s *Swarm, n *Node) error { return s.Start(n) }},
		{"SIGSTOP", (*Node).Stop, stopped, resume},
		{"partition", (*Node).CutOff, 2 * time.Second, func(_ *Swarm, n *Node) error { return n.Heal() }},
	}
}

func resume(_ *Swarm, n *Node) error { return n.Signal(syscall.SIGCONT) }

// Faults 1, 14 and 20: writes resume after the leader fails, the history is
// linearizable, and no task restarts.
func TestRepeatedLeaderFailure(t *testing.T) {
	ctx, s := newSwarm(t, 3, 2)
	if err := s.Deploy(ctx, "hello", replicas); err != nil {
		t.Fatal(err)
	}
	tasks, err := s.Tasks(ctx, s.Nodes[0])
	if err != nil || len(tasks) != replicas {
		t.Fatalf("%d tasks run, not %d: %v", len(tasks), replicas, err)
	}
	l, finish := load(ctx, t, s)

	total := rounds(t)
	report("%d rounds of each fault, %d clients, seed %d", total, writers, l.seed)
	report("%-10s %7s  %-14s %12s %12s %10s", "fault", "round", "leader", "next write", "recovery", "writes")
	waits := make(map[string][]time.Duration)
	for _, f := range faults() {
		for i := range total {
			wait, err := round(ctx, s, l, f, i, total)
			if err != nil {
				t.Fatalf("%s, round %d: %v", f.name, i+1, err)
			}
			waits[f.name] = append(waits[f.name], wait)
			if err := checkTasks(ctx, s, tasks); err != nil {
				t.Fatalf("%s, round %d: %v", f.name, i+1, err)
			}
		}
	}
	// This outlasts the connection and session timeouts. It ends well before the 30 seconds that a new leader gives
	// a node to register, after which it rightly replaces the node's tasks.
	if !testing.Short() {
		if _, err := round(ctx, s, l, fault{"long stop", (*Node).Stop, 24 * time.Second, resume}, 0, 1); err != nil {
			t.Fatal(err)
		}
		if err := checkTasks(ctx, s, tasks); err != nil {
			t.Fatal(err)
		}
	}
	finish()
	for _, f := range faults() {
		all := slices.Sorted(slices.Values(waits[f.name]))
		median := all[len(all)/2]
		report("%-10s next write: median %v, max %v", f.name, ms(median), ms(all[len(all)-1]))
	}
	checkHistory(ctx, t, s, l)
}

// load runs clients until finish is called.
func load(ctx context.Context, t *testing.T, s *Swarm) (l *Load, finish func()) {
	t.Helper()
	l = &Load{clients: writers, seed: testhost.Seed(t)}
	for _, n := range s.Nodes[:s.Managers] {
		l.sockets = append(l.sockets, n.Socket)
	}
	if err := l.Renew(ctx, "0", s.Nodes[0].clients().Control); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(ctx)
	loaded := make(chan error, 1)
	go func() { loaded <- l.Run(ctx) }()
	ended := sync.OnceFunc(func() {
		stop()
		if err := <-loaded; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(ended)
	return l, ended
}

// round injects f into the leader and returns the time until writes succeed through each other
// manager.
func round(ctx context.Context, s *Swarm, l *Load, f fault, i, total int) (time.Duration, error) {
	leader, err := s.Leader(ctx, nil)
	if err != nil {
		return 0, err
	}
	if err := l.Renew(ctx, fmt.Sprintf("%s-%d", f.name[:4], i), leader.clients().Control); err != nil {
		return 0, err
	}
	if err := pause(ctx, 500*time.Millisecond); err != nil {
		return 0, err
	}
	writes := l.History.Writes()
	if err := f.inject(leader); err != nil {
		return 0, err
	}
	// Exclude the time to start nft, which is up to 0.2 s on a busy machine.
	began := time.Now()
	wait, err := l.await(ctx, without(l.sockets, leader.Socket)...)
	if err != nil {
		return 0, err
	}
	if err := pause(ctx, f.lasts-time.Since(began)); err != nil {
		return 0, err
	}
	repaired := time.Now()
	if err := f.repair(s, leader); err != nil {
		return 0, err
	}
	if err := s.AwaitHealthy(ctx, timeout); err != nil {
		return 0, err
	}
	recovery := time.Since(repaired)
	if _, err := l.await(ctx, leader.Socket); err != nil {
		return 0, err
	}
	after, err := s.Leader(ctx, nil)
	if err != nil {
		return 0, err
	}
	report("%-10s %3d/%-3d  %-14s %12v %12v %10d", f.name, i+1, total, leader.Name+" → "+after.Name, ms(wait), ms(recovery), l.History.Writes()-writes)
	return wait, nil
}

// await returns how long it takes until a write is acknowledged through each of the sockets.
func (l *Load) await(ctx context.Context, sockets ...string) (time.Duration, error) {
	began := time.Now()
	select {
	case acknowledged := <-l.Next(sockets...):
		return acknowledged.Sub(began), nil
	case <-time.After(30 * time.Second):
		return 0, fmt.Errorf("for 30 s no write was acknowledged through one of %s; client errors:\n%s", sockets, l.errorSummary())
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// checkTasks checks that the same tasks are running as the same processes.
func checkTasks(ctx context.Context, s *Swarm, before map[string]Process) error {
	now, err := s.Tasks(ctx, s.Nodes[0])
	if err != nil {
		return err
	}
	if !maps.Equal(before, now) {
		return fmt.Errorf("tasks were restarted: before %v, now %v", before, now)
	}
	return nil
}

// checkHistory checks that no write was lost and that the history is linearizable.
func checkHistory(ctx context.Context, t *testing.T, s *Swarm, l *Load) {
	t.Helper()
	report("%d operations, %d acknowledged writes; client errors:\n%s", l.History.Len(), l.History.Writes(), l.errorSummary())
	var first map[string]linear.Object
	for _, n := range s.Nodes[:s.Managers] {
		objects, err := Objects(ctx, n.clients().Control)
		if err != nil {
			t.Fatalf("read everything from %s: %v", n.Name, err)
		}
		if err := l.History.Present(objects); err != nil {
			t.Errorf("%s: %v", n.Name, err)
		}
		if first == nil {
			first = objects
		}
		if !maps.Equal(first, objects) {
			t.Errorf("%s and %s have different objects", n.Name, s.Nodes[0].Name)
		}
	}
	began := time.Now()
	if err := l.History.Linearizable(time.Minute); err != nil {
		t.Error(err)
		return
	}
	report("every manager has all writes, and the history of %d objects is linearizable (checked in %v)", len(l.History.Keys()), ms(time.Since(began)))
}

// errorSummary formats the clients' errors with their counts.
func (l *Load) errorSummary() string {
	out := ""
	lines := make(map[string]int64)
	l.failed.Range(func(text, count any) bool {
		lines[text.(string)] = count.(*atomic.Int64).Load()
		return true
	})
	for _, text := range slices.Sorted(maps.Keys(lines)) {
		out += fmt.Sprintf("  %6d × %s\n", lines[text], text)
	}
	return out
}

func report(format string, args ...any) { fmt.Fprintf(os.Stdout, format+"\n", args...) }

func ms(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
