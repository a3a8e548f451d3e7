package sitechecknode

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/internal/sites/verdict"
)

const never = 24 * time.Hour

// slowSite answers its nth connection with a status after a delay.
type slowSite struct {
	answer       func(n int32) (status int, delay time.Duration)
	client       Client
	serving      sync.WaitGroup
	dialed, open atomic.Int32
}

func (s *slowSite) dial(context.Context, uint32) (net.Conn, error) {
	client, server := net.Pipe()
	status, delay := s.answer(s.dialed.Add(1))
	s.open.Add(1)
	s.serving.Go(func() {
		defer s.open.Add(-1)
		http.ReadRequest(bufio.NewReader(server))
		server.SetReadDeadline(time.Now().Add(delay))
		io.Copy(io.Discard, server)
		fmt.Fprintf(server, "HTTP/1.1 %d X\r\n\r\n", status)
	})
	return client, nil
}

func (s *slowSite) ask(t *testing.T, judged string) uint32 {
	request := &skep.SiteRequest{Host: "shop.example", Path: "/", EntryPoints: []*skep.EntryPoint{{}}, JudgedTaskId: judged}
	r := &skep.NodeRequestSites{Requests: []*skep.SiteRequest{request}, Timeout: durationpb.New(verdict.RequestTimeout)}
	return s.client.Request(t.Context(), s.dial, r).Answers[0].Status
}

func (s *slowSite) close() {
	s.client.Close()
	s.serving.Wait()
}

func TestLateAnswerCounts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, later time.Duration
		judged       string
		want         uint32
		after        time.Duration
	}{
		"prompt":                     {3 * time.Second, never, "new", 200, 3 * time.Second},
		"behind a queue":             {35 * time.Second, 35 * time.Second, "new", 200, 35 * time.Second},
		"its first connection hangs": {never, 3 * time.Second, "new", 204, 13 * time.Second},
		"it hangs":                   {never, never, "new", 0, time.Minute},
		"no task is judged":          {35 * time.Second, 35 * time.Second, "", 0, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := &slowSite{answer: func(n int32) (int, time.Duration) {
					if n == 1 {
						return 200, c.first
					}
					return 204, c.later
				}}
				defer s.close()
				began, got := time.Now(), uint32(0)
				for got == 0 && time.Since(began) < time.Minute {
					got = s.ask(t, c.judged)
				}
				if took := time.Since(began); got != c.want || took < c.after || took > c.after+recheckTime {
					t.Errorf("got %d after %v, want %d after %v", got, took, c.want, c.after)
				}
				if s.dialed.Load() > 7 {
					t.Errorf("the site got %d requests", s.dialed.Load())
				}
			})
		})
	}
}

func TestLateAnswerSaysNothingAboutAnotherTask(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &slowSite{answer: func(n int32) (int, time.Duration) {
			if n == 1 {
				return 200, 15 * time.Second
			}
			return 200, never
		}}
		defer s.close()
		s.ask(t, "old")
		if next, old := s.ask(t, "next"), s.ask(t, "old"); next != 0 || old != 200 {
			t.Errorf("got %d for the next task and %d for the old one", next, old)
		}
		<-time.After(time.Minute) // in fake time
		synctest.Wait()
		if s.open.Load() > 0 || s.ask(t, "old") != 0 {
			t.Error("requests outlast the leader's interest")
		}
	})
}
