package loopback

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skep/internal/state"
)

func TestIdleServerAsksOnlyAfterAnEvent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lists atomic.Int32
		watching := make(chan func(), 1)
		s := &Server{
			Tasks: func(context.Context) ([]Task, error) { lists.Add(1); return nil, nil },
			Watch: func(ctx context.Context, changed func()) { watching <- changed; <-ctx.Done() },
		}
		go s.Run(t.Context())
		changed := <-watching
		<-time.After(time.Hour)
		changed()
		synctest.Wait()
		if got := lists.Load(); got != 2 {
			t.Errorf("listed the tasks %d times, want once at the start and once for the event", got)
		}
	})
}

func TestTakenPortsAreReportedForEachService(t *testing.T) {
	t.Parallel()
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	task := func(service, address string) Task {
		return Task{Service: service, Ports: []state.LoopbackPort{{Listen: netip.MustParseAddrPort(address), Target: 80}}}
	}
	const free = "127.0.0.1:0"
	var running sync.WaitGroup
	defer running.Wait()
	s, ports := &Server{}, map[netip.AddrPort]*port{}
	defer func() {
		for _, p := range ports {
			p.listener.Close()
		}
	}()
	tasks := []Task{task("web", other.Addr().String()), task("old", free), task("new", free)}
	problem := s.open(t.Context(), ports, tasks, &running)
	if got, want := servedOf(ports, tasks), state.OpenPorts("").With("old", tasks[1].Ports); got != want {
		t.Errorf("the open ports are %q, want only those of old, %q", got, want)
	}
	if problem.About("web") == "" || problem.About("old") != "" || problem.About("new") == "" {
		t.Errorf("got %q, want the ports of web and new", problem)
	}
}

func TestContainerThatNeverStartedHoldsNoPort(t *testing.T) {
	t.Parallel()
	ports := []state.LoopbackPort{{Listen: netip.MustParseAddrPort("127.0.0.1:0"), Target: 80}}
	dial := func(context.Context, uint32) (net.Conn, error) { return nil, net.ErrClosed }
	earlier := time.Now().Add(-time.Hour)
	for what, holder := range map[string]Task{
		"running":        {Service: "new", Ports: ports, Created: earlier, Dial: dial},
		"about to start": {Service: "new", Ports: ports, Created: time.Now().Add(time.Hour)},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		s := &Server{
			Tasks: func(context.Context) ([]Task, error) {
				return []Task{{Service: "old", Ports: ports, Created: earlier}, holder}, nil
			},
			Watch:  func(ctx context.Context, _ func()) { <-ctx.Done() },
			Notify: cancel,
		}
		s.Run(ctx)
		if open, err := s.Status(); err != nil || !open.Has("new", ports) {
			t.Errorf("the task that is %s does not have the port: %v", what, err)
		}
	}
}
