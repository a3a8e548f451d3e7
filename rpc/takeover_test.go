package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"skep/api"
	"skep/api/skep"
	"skep/client"
	"skep/model"
)

// follower is a manager in fake time. It forwards through reach, and handles requests itself once
// elected.
type follower struct {
	*leaderView
	fakeHandlers
	conn   *grpc.ClientConn
	client client.Clients
}

var (
	oldLeader = LeaderInfo{NodeID: "m1", Addr: "m1:4242"}
	newLeader = LeaderInfo{NodeID: "m3", Addr: "m3:4242"}
	itself    = LeaderInfo{Self: true, NodeID: "m2", Addr: "m2:4242"}
)

// serveInMemory starts an in-memory server and returns its dialer.
func serveInMemory(t *testing.T, leadership Leadership, a *fakeHandlers) func(context.Context, string) (net.Conn, error) {
	t.Helper()
	l := bufconn.Listen(1 << 16)
	var callers atomic.Int32 // each node gets one queue entry
	serve(t, l, Config{
		Credentials: LocalCredentials(nil), Local: func() Identity { return Identity{NodeID: fmt.Sprint("n", callers.Add(1))} }, Leadership: leadership,
	}, a.register, func(r grpc.ServiceRegistrar) { skep.RegisterOneOffServer(r, silentOneOff{}) })
	return func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
}

// dialWith returns a client connection that dials with reach.
func dialWith(t *testing.T, reach func(context.Context, string) (net.Conn, error)) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///m", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(reach), grpc.WithIdleTimeout(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// newFollower returns a follower that dials its leader with reach.
func newFollower(t *testing.T, reach func(context.Context, string) (net.Conn, error)) *follower {
	t.Helper()
	f := &follower{leaderView: &leaderView{conns: map[string]grpc.ClientConnInterface{}}}
	f.elect(oldLeader)
	f.conns[oldLeader.Addr] = dialWith(t, reach)
	f.conn = dialWith(t, serveInMemory(t, f.leaderView, &f.fakeHandlers))
	f.client = client.New(f.conn)
	f.remove = func(context.Context) error { return nil }
	f.sessions = func(s grpc.ServerStreamingServer[api.SessionMessage]) error {
		if f.asked.Load() != "asked" {
			return model.Errorf(model.Invalid, "session %q is not the one that was asked for", f.asked.Load())
		}
		f.calls.Add(1)
		return s.Send(&api.SessionMessage{})
	}
	f.publish = func(s grpc.ClientStreamingServer[api.PublishLogsMessage, api.PublishLogsResponse]) error {
		for {
			if m, err := s.Recv(); errors.Is(err, io.EOF) {
				return s.SendAndClose(&api.PublishLogsResponse{})
			} else if err != nil || m.GetSubscriptionId() != "s" {
				return errors.Join(err, model.Errorf(model.Invalid, "message of %q", m.GetSubscriptionId()))
			}
			f.calls.Add(1)
		}
	}
	return f
}

// requests has one request of each kind. The streams check that m2 responded.
func (f *follower) requests() map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"unary": func(ctx context.Context) error {
			_, err := f.client.Control.RemoveService(ctx, &api.RemoveServiceRequest{})
			return err
		},
		"server stream": func(ctx context.Context) error {
			s, err := f.client.Dispatcher.Session(ctx, &api.SessionRequest{SessionId: "asked"})
			if err != nil {
				return err
			}
			_, err = s.Recv()
			return err
		},
		"client stream": func(ctx context.Context) error {
			s, err := f.client.LogBroker.PublishLogs(ctx)
			if err == nil {
				err = s.Send(&api.PublishLogsMessage{SubscriptionId: "s"})
			}
			if err == nil {
				_, err = s.CloseAndRecv()
			}
			return err
		},
	}
}

func refused(context.Context, string) (net.Conn, error) { return nil, errors.New("connection refused") }

// silent simulates a powered-off host: dialing hangs instead of failing.
func silent(ctx context.Context, _ string) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }

func TestNewLeaderServesPendingRequestLocally(t *testing.T) {
	t.Parallel()
	for how, reach := range map[string]func(context.Context, string) (net.Conn, error){"refused": refused, "silent": silent} {
		for _, kind := range []string{"unary", "server stream", "client stream"} {
			t.Run(how+", "+kind, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					f := newFollower(t, reach)
					time.AfterFunc(time.Second, func() { f.elect(LeaderInfo{}) })
					time.AfterFunc(2*time.Second, func() { f.elect(itself) })
					began := time.Now()
					if err := f.requests()[kind](t.Context()); err != nil || f.calls.Load() != 1 {
						t.Errorf("%v, %d calls here", err, f.calls.Load())
					}
					if took := time.Since(began); took != 2*time.Second {
						t.Errorf("took %v, want two seconds: it is woken by the election", took)
					}
				})
			})
		}
	}
}

func TestPendingRequestGoesToNextLeader(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"unary", "server stream", "client stream"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t, silent)
				next := newFollower(t, refused)
				next.elect(itself)
				f.conns[newLeader.Addr] = dialWith(t, serveInMemory(t, next.leaderView, &next.fakeHandlers))
				time.AfterFunc(time.Second, func() { f.elect(newLeader) })
				if err := f.requests()[kind](t.Context()); err != nil || next.calls.Load()+f.calls.Load() != 1 {
					t.Errorf("%v, %d calls there", err, next.calls.Load())
				}
			})
		})
	}
}

func TestForwardingRetriesUntilElected(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"unary", "server stream"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				nothing := model.Errorf(model.Unavailable, "leadership was lost: nothing was applied")
				old := &fakeHandlers{
					remove:   func(context.Context) error { return nothing },
					sessions: func(grpc.ServerStreamingServer[api.SessionMessage]) error { return nothing },
				}
				view := &leaderView{}
				view.elect(itself)
				f := newFollower(t, serveInMemory(t, view, old))
				time.AfterFunc(time.Second+retryPause/2, func() { f.elect(itself) }) // between two tries
				if err := f.requests()[kind](t.Context()); err != nil || f.calls.Load() != 1 {
					t.Errorf("%v, %d calls here", err, f.calls.Load())
				}
			})
		})
	}
}

func TestUnappliedRequestIsRetryable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view := &leaderView{}
		view.elect(itself)
		old := &fakeHandlers{remove: func(context.Context) error {
			return model.Errorf(model.Unavailable, "leadership was lost: nothing was applied")
		}}
		f := newFollower(t, serveInMemory(t, view, old))
		began := time.Now()
		err := f.requests()["unary"](t.Context())
		if _, advised := model.RetryAfter(err); !advised || !strings.Contains(err.Error(), "nothing was applied") {
			t.Errorf("error %v", err)
		}
		if took := time.Since(began); took < LeaderWait || took > LeaderWait+time.Second {
			t.Errorf("took %v, want about %v", took, LeaderWait)
		}
	})
}

func TestWriteToDeadLeaderHasUnknownOutcome(t *testing.T) {
	t.Parallel()
	for what, next := range map[string]LeaderInfo{"another": newLeader, "this one": itself} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				view := &leaderView{}
				view.elect(itself)
				old := &fakeHandlers{remove: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }} // it never answers
				f := newFollower(t, serveInMemory(t, view, old))
				time.AfterFunc(time.Second, func() { f.elect(next) })
				began := time.Now()
				err := f.requests()["unary"](t.Context())
				if !outcomeUnknown(err) || !strings.Contains(err.Error(), "outcome unknown: the connection to the leader at m1:4242 was lost") || f.calls.Load() != 0 {
					t.Errorf("error %v, %d local calls", err, f.calls.Load())
				}
				if took := time.Since(began); took != time.Second+LeaderWait {
					t.Errorf("took %v, want %v after the other leads", took, LeaderWait)
				}
			})
		})
	}
}

// swarmctl would repeat the request otherwise, and a migration would run twice.
func TestOneOffTaskOnDeadLeaderHasUnknownOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view := &leaderView{}
		view.elect(itself)
		f := newFollower(t, serveInMemory(t, view, &fakeHandlers{}))
		time.AfterFunc(time.Second, func() { f.elect(newLeader) })
		if _, err := skep.NewOneOffClient(f.conn).Run(t.Context(), &skep.RunRequest{}); !outcomeUnknown(err) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
}

// silentOneOff never answers.
type silentOneOff struct{ skep.UnimplementedOneOffServer }

func (silentOneOff) Run(ctx context.Context, _ *skep.RunRequest) (*skep.RunResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// mutedConn discards writes once muted is set, like a connection to a frozen host.
type mutedConn struct {
	net.Conn
	muted *atomic.Bool
}

func (c mutedConn) Write(p []byte) (int, error) {
	if c.muted.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestWriteToFrozenLeaderFailsSoonAfterElection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view := &leaderView{}
		view.elect(itself)
		var muted atomic.Bool
		dial := serveInMemory(t, view, &fakeHandlers{remove: func(ctx context.Context) error { muted.Store(true); <-ctx.Done(); return ctx.Err() }})
		f := newFollower(t, func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			return mutedConn{conn, &muted}, err
		})
		time.AfterFunc(time.Second, func() { f.elect(newLeader) })
		began := time.Now()
		err := f.requests()["unary"](t.Context())
		if took := time.Since(began); !outcomeUnknown(err) || took != time.Second+formerLeaderTimeout {
			t.Errorf("got %v after %v, want an unknown outcome %v after the election", err, took, formerLeaderTimeout)
		}
	})
}

func TestRequestCompletesDuringLeadershipTransfer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view := &leaderView{}
		view.elect(itself)
		old := &fakeHandlers{}
		old.remove = func(ctx context.Context) error {
			timer := time.NewTimer(2 * time.Second)
			defer timer.Stop()
			select {
			case <-timer.C:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		f := newFollower(t, serveInMemory(t, view, old))
		time.AfterFunc(time.Second, func() { f.elect(newLeader) })
		if err := f.requests()["unary"](t.Context()); err != nil || old.calls.Load() != 1 {
			t.Errorf("error %v after %d calls", err, old.calls.Load())
		}
	})
}

func TestStreamToDeadLeaderIsCanceled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view := &leaderView{}
		view.elect(itself)
		old := &fakeHandlers{sessions: func(s grpc.ServerStreamingServer[api.SessionMessage]) error {
			if err := s.Send(&api.SessionMessage{}); err != nil {
				return err
			}
			<-s.Context().Done()
			return s.Context().Err()
		}}
		f := newFollower(t, serveInMemory(t, view, old))
		s, err := f.client.Dispatcher.Session(t.Context(), &api.SessionRequest{})
		if err == nil {
			_, err = s.Recv()
		}
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() { f.elect(LeaderInfo{}) })
		time.AfterFunc(2*time.Second, func() { f.elect(newLeader) })
		began := time.Now()
		_, err = s.Recv()
		took := time.Since(began)
		if _, advised := model.RetryAfter(err); !advised || took < 2*time.Second || took > 2*time.Second+2*spreadPerStream {
			t.Errorf("after %v the stream ended with %v", took, err)
		}
	})
}

// Sessions stuck on a dead leader must not block new sessions after an election.
func TestDeadLeaderDoesNotHoldSessionSlots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view := &leaderView{}
		view.elect(itself)
		mute := &fakeHandlers{sessions: func(s grpc.ServerStreamingServer[api.SessionMessage]) error {
			<-s.Context().Done()
			return s.Context().Err()
		}}
		next := &fakeHandlers{sessions: func(s grpc.ServerStreamingServer[api.SessionMessage]) error { return s.Send(&api.SessionMessage{}) }}
		f := newFollower(t, serveInMemory(t, view, mute))
		f.conns[newLeader.Addr] = dialWith(t, serveInMemory(t, view, next))
		ended := make(chan error)
		for range 3 * maxSessionSetups() {
			go func() { ended <- f.requests()["server stream"](t.Context()) }()
		}
		<-time.After(sessionSetupTimeout / 2)
		began, served := time.Now(), 0
		f.elect(newLeader)
		for range 3 * maxSessionSetups() {
			if <-ended == nil {
				served++
			}
		}
		if took := time.Since(began); took > 0 || served != 2*maxSessionSetups() {
			t.Errorf("%d were served after %v, want the %d queued sessions served immediately", served, took, 2*maxSessionSetups())
		}
	})
}

func TestForwardingLoopIsRejectedDuringElection(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	m.served[1].remove = func(context.Context) error { return nil }
	m.views[1].elect(LeaderInfo{NodeID: "m3", Addr: m.addrs[2]})
	m.views[2].elect(LeaderInfo{NodeID: "m2", Addr: m.addrs[1]})
	timer := time.AfterFunc(3*retryPause, func() { m.views[1].elect(LeaderInfo{Self: true, NodeID: "m2", Addr: m.addrs[1]}) })
	defer timer.Stop()
	if _, err := dial(t, m.addrs[1], m.ids[0]).Control.RemoveService(t.Context(), &api.RemoveServiceRequest{}); err != nil {
		t.Errorf("after one manager in the loop became leader: %v", err)
	}
	if n := m.served[1].calls.Load(); n != 1 || m.served[2].calls.Load() != 0 {
		t.Errorf("carried out %d times there, want once", n)
	}
}
