package testcluster_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/engine/nodelink"
	"skep/internal/engine/nodelink/nodelinknode"
	"skep/internal/testing/testcluster"
)

// fakeInside runs three commands: "cat"; "zeros", which prints for ever; and "sleep", which reads
// nothing. They ignore SIGHUP.
type fakeInside struct {
	printed atomic.Int64
	mu      sync.Mutex
	events  []string
}

func (f *fakeInside) record(event string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, event)
}

func (f *fakeInside) history() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.events)
}

func (f *fakeInside) Exec(_ context.Context, c *skep.ExecCommand) (nodelink.Process, error) {
	p := &fakeProcess{inside: f, name: c.GetArgv()[0], exited: make(chan struct{})}
	p.input, p.PipeWriter = io.Pipe()
	return p, nil
}

func (*fakeInside) Dial(context.Context, uint32) (net.Conn, error) { return nil, errors.New("refused") }

// Usage reports half a processor.
func (*fakeInside) Usage(context.Context) (nodelink.Usage, error) {
	return nodelink.Usage{At: time.Now(), CPU: time.Duration(time.Now().UnixNano() / 2), Memory: 4096, PIDs: 3}, nil
}

type fakeProcess struct {
	*io.PipeWriter
	input  *io.PipeReader
	inside *fakeInside
	name   string
	once   sync.Once
	exited chan struct{}
	status int
}

func (p *fakeProcess) exit(status int) {
	p.once.Do(func() { p.status = status; close(p.exited); p.input.Close() })
}

func (p *fakeProcess) CloseWrite() error         { p.inside.record("EOF"); return p.PipeWriter.Close() }
func (p *fakeProcess) Resize(*skep.TerminalSize) {}
func (p *fakeProcess) Exited() <-chan struct{}   { return p.exited }
func (p *fakeProcess) Close()                    { p.exit(-1) }

func (p *fakeProcess) Signal(s syscall.Signal) {
	select {
	case <-p.exited:
	default:
		if p.inside.record(s.String()); s != syscall.SIGHUP {
			p.exit(128 + int(s))
		}
	}
}

func (p *fakeProcess) Wait(stdout, _ io.Writer) (int, error) {
	switch p.name {
	case "cat":
		if _, err := io.Copy(stdout, p.input); err == nil {
			p.exit(0)
		}
	case "zeros":
		for chunk := make([]byte, 1<<16); ; p.inside.printed.Add(1 << 16) {
			if _, err := stdout.Write(chunk); err != nil {
				return 0, err
			}
		}
	}
	<-p.exited
	return p.status, nil
}

// tunnelSwarm is a swarm whose service has one task, on the worker "w".
type tunnelSwarm struct {
	*testcluster.Cluster
	inside  *fakeInside
	service string
}

func withTunnels(t *testing.T, managers int, f func(s tunnelSwarm)) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(managers)
		s := tunnelSwarm{Cluster: c, inside: &fakeInside{}}
		c.Prepare("w", api.NodeRole_WORKER).Inside = s.inside
		c.Restart("w")
		c.AwaitReady("w")
		s.service = c.DeployOn("node.hostname==w", "db", 1).GetId()
		c.AwaitConverged(time.Minute)
		f(s)
	})
}

func (s tunnelSwarm) client(manager string) skep.TunnelClient {
	return skep.NewTunnelClient(s.Machine(manager).Socket())
}

func (s tunnelSwarm) exec(ctx context.Context, manager, name string) (*nodelink.Session, error) {
	return nodelink.Exec(ctx, s.client(manager), &skep.ExecRequest{
		Task: &skep.TaskSelector{ServiceId: s.service}, Command: &skep.ExecCommand{Argv: []string{name}, Stdin: true},
	})
}

func (s tunnelSwarm) start(manager, name string) *nodelink.Session {
	s.T().Helper()
	session, err := s.exec(s.T().Context(), manager, name)
	if err != nil {
		s.T().Fatal(err)
	}
	return session
}

func (s tunnelSwarm) wantEcho(session *nodelink.Session, text string) {
	s.T().Helper()
	var feeder sync.WaitGroup
	defer feeder.Wait()
	feeder.Go(func() { session.Feed(strings.NewReader(text)) })
	var got bytes.Buffer
	if status, err := session.Wait(&got, io.Discard); status != 0 || err != nil || got.String() != text {
		s.T().Errorf("got %d of %d bytes, status %d, error %v", got.Len(), len(text), status, err)
	}
}

func (s tunnelSwarm) stats(manager string) *skep.StatsResponse {
	s.T().Helper()
	r, err := s.client(manager).Stats(s.T().Context(), &skep.StatsRequest{})
	if err != nil {
		s.T().Fatal(err)
	}
	return r
}

func TestIdleSessionSurvivesLeaderChange(t *testing.T) {
	withTunnels(t, 3, func(s tunnelSwarm) {
		leader := s.AwaitLeader()
		followers := s.Others(leader, "w")
		session := s.start(followers[0], "cat")
		s.Kill(leader)
		s.AwaitAnotherLeader(leader, time.Minute)
		for _, manager := range followers {
			s.wantEcho(s.start(manager, "cat"), "through "+manager)
		}
		s.Restart(leader)
		s.Wait(10 * time.Minute)
		s.wantEcho(session, "still open")
	})
}

func TestLostSessionFailsAndStopsItsCommand(t *testing.T) {
	for name, lose := range map[string]func(tunnelSwarm){
		"manager killed":  func(s tunnelSwarm) { s.Kill("m1"); s.Restart("m1") },
		"manager stopped": func(s tunnelSwarm) { s.Machine("m1").Stop(); s.Restart("m1") },
		"node stopped":    func(s tunnelSwarm) { s.Machine("w").Stop(); s.Restart("w") },
	} {
		t.Run(name, func(t *testing.T) {
			withTunnels(t, 1, func(s tunnelSwarm) {
				session := s.start("m1", "cat")
				lose(s)
				if status, err := session.Wait(io.Discard, io.Discard); err == nil {
					t.Errorf("the lost session has status %d", status)
				}
				s.Wait(time.Minute)
				// The command must not see the end of its input.
				if got, want := s.inside.history(), []string{"hangup", "killed"}; !slices.Equal(got, want) {
					t.Errorf("the command got %q, want %q", got, want)
				}
				s.wantEcho(s.start("m1", "cat"), "a new session works")
			})
		})
	}
}

// endless counts what is read from it.
type endless struct{ read atomic.Int64 }

func (e *endless) Read(p []byte) (int, error) { e.read.Add(int64(len(p))); return len(p), nil }

func TestUnreadInputIsBoundedAndDelaysNoSignal(t *testing.T) {
	withTunnels(t, 1, func(s tunnelSwarm) {
		session, input := s.start("m1", "sleep"), &endless{}
		go session.Feed(input)
		s.Wait(time.Minute)
		if got, want := input.read.Load(), int64(nodelink.Window*nodelink.MaxChunk); got != want {
			t.Errorf("%d bytes of input were sent, want %d", got, want)
		}
		session.Send(&skep.TunnelInput{Input: &skep.TunnelInput_Signal{Signal: "SIGINT"}})
		if status, err := session.Wait(io.Discard, io.Discard); status != 130 || err != nil {
			t.Errorf("got status %d, error %v", status, err)
		}
	})
}

func TestUnreadOutputIsBoundedAndDelaysNoOtherSession(t *testing.T) {
	withTunnels(t, 1, func(s tunnelSwarm) {
		s.start("m1", "zeros")
		s.Wait(time.Minute)
		if printed := s.inside.printed.Load(); printed < 1<<20 || printed > 3<<20 {
			t.Errorf("the command printed %d bytes that no client read", printed)
		}
		s.wantEcho(s.start("m1", "cat"), strings.Repeat("more than every window", 1<<18))
	})
}

func TestInputBeyondTheWindowEndsTheSession(t *testing.T) {
	withTunnels(t, 1, func(s tunnelSwarm) {
		session := s.start("m1", "sleep")
		for range 2 * nodelink.Window {
			session.Send(&skep.TunnelInput{Input: &skep.TunnelInput_Data{Data: []byte("x")}})
		}
		if status, err := session.Wait(io.Discard, io.Discard); err == nil {
			t.Errorf("the session ended with status %d", status)
		}
	})
}

func TestSessionsPerNodeAreLimited(t *testing.T) {
	withTunnels(t, 2, func(s tunnelSwarm) {
		var last *nodelink.Session
		for i := range nodelinknode.MaxSessions {
			last = s.start([]string{"m1", "m2"}[i%2], "cat")
		}
		_, err := s.exec(s.T().Context(), "m1", "cat")
		if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "node w: it has reached its limit") {
			t.Errorf("got %v", err)
		}
		if r := s.stats("m1"); len(r.GetTasks()) != 1 {
			t.Errorf("a full node was not measured: %v", r)
		}
		s.wantEcho(last, "bye")
		s.Wait(time.Second)
		s.wantEcho(s.start("m1", "cat"), "hello")
	})
}

func TestOneUserGetsHalfOfTheSessionsThroughAllManagers(t *testing.T) {
	withTunnels(t, 2, func(s tunnelSwarm) {
		ann := rights.Admin("ann")
		ann.UserID = "id"
		request := &skep.ExecRequest{
			Task: &skep.TaskSelector{ServiceId: s.service}, Command: &skep.ExecCommand{Argv: []string{"cat"}, Stdin: true},
		}
		for i := range nodelinknode.MaxSessions/2 + 1 {
			conn := rights.Conn{ClientConnInterface: s.Machine([]string{"m1", "m2"}[i%2]).Socket()}
			_, err := nodelink.Exec(rights.With(s.T().Context(), ann), skep.NewTunnelClient(conn), request)
			refused := status.Code(err) == codes.ResourceExhausted
			if refused != (i == nodelinknode.MaxSessions/2) {
				t.Fatalf("session %d: got %v", i, err)
			}
		}
		s.wantEcho(s.start("m1", "cat"), "hello")
	})
}

func TestStatsListNodesThatDoNotAnswer(t *testing.T) {
	withTunnels(t, 1, func(s tunnelSwarm) {
		r := s.stats("m1")
		if len(r.GetTasks()) != 1 || len(r.GetSilentNodes()) != 0 {
			t.Fatalf("got %v", r)
		}
		if got := r.Tasks[0]; got.Name != "db.1" || got.Hostname != "w" || got.CpuPercent != 50 || got.MemoryBytes != 4096 {
			t.Errorf("got %v", got)
		}
		s.Isolate("w")
		if r = s.stats("m1"); len(r.GetTasks()) != 0 || len(r.GetSilentNodes()) != 1 || r.SilentNodes[0].Hostname != "w" {
			t.Errorf("got %v", r)
		}
		s.Heal()
	})
}
