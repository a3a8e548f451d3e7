package main

import (
	"context"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// sessions records when each agent last opened a session. This is tracked on the
// agent side, because a node stays listed as ready across a leader change.
type sessions struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// track wraps conn to record the first message of each of the node's sessions.
func (s *sessions) track(conn grpc.ClientConnInterface, node string) grpc.ClientConnInterface {
	return trackedConn{conn, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.last == nil {
			s.last = map[string]time.Time{}
		}
		s.last[node] = time.Now()
	}}
}

// after returns the number of sessions opened after t, and the time of the latest.
func (s *sessions) after(t time.Time) (n int, last time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, at := range s.last {
		if at.After(t) {
			n++
		}
		if at.After(last) {
			last = at
		}
	}
	return n, last
}

type trackedConn struct {
	grpc.ClientConnInterface
	begun func()
}

func (c trackedConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	if err != nil || !strings.HasSuffix(method, "Dispatcher/Session") {
		return stream, err
	}
	return &trackedStream{ClientStream: stream, begun: sync.OnceFunc(c.begun)}, nil
}

type trackedStream struct {
	grpc.ClientStream
	begun func()
}

func (s *trackedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil {
		s.begun()
	}
	return err
}
