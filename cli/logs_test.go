package cli

import (
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/cli/command"
	"skep/internal/service/logstream"
	"skep/store"
)

// logs is a fake Logs service with one scripted response per subscription.
type logs struct {
	api.UnimplementedLogsServer
	mu      sync.Mutex
	answers []logAnswer
	asked   []*api.SubscribeLogsRequest
}

type logAnswer struct {
	lines []*api.LogMessage
	err   error
}

func (l *logs) SubscribeLogs(r *api.SubscribeLogsRequest, stream grpc.ServerStreamingServer[api.SubscribeLogsMessage]) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked = append(l.asked, r)
	answer := l.answers[0]
	l.answers = l.answers[1:]
	if err := stream.Send(&api.SubscribeLogsMessage{Messages: answer.lines}); err != nil {
		return err
	}
	return answer.err
}

// logLine returns a message from a task on m1, timestamped in seconds after the epoch.
func logLine(task string, at int64, text string) *api.LogMessage {
	return &api.LogMessage{
		Context: &api.LogContext{TaskId: task, NodeId: "m1"}, Timestamp: timestamppb.New(time.Unix(at, 0)),
		Stream: api.LogStream_LOG_STREAM_STDOUT, Data: []byte(text),
	}
}

// withWeb adds a service with two tasks.
func withWeb(s *swarm) {
	s.write(func(tx *store.Tx) error {
		if err := tx.Create(&api.Service{Id: "s1", Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "web"}}}); err != nil {
			return err
		}
		for id, slot := range map[string]uint64{"t1": 1, "t10": 10} {
			if err := tx.Create(&api.Task{Id: id, ServiceId: "s1", ServiceAnnotations: &api.Annotations{Name: "web"}, Slot: slot, NodeId: "m1"}); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestLogsPrefixLinesAndReportGaps(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		withWeb(s)
		trouble := logLine("t1", 3, "trouble\n")
		trouble.Stream = api.LogStream_LOG_STREAM_STDERR
		l := &logs{answers: []logAnswer{{
			lines: []*api.LogMessage{logLine("t1", 1, "one\n"), logLine("t10", 2, "no newline"), trouble, logLine("gone", 4, "four\n")},
			err:   status.Error(codes.Unknown, "warning: incomplete log stream: node b\n is down"),
		}}}
		api.RegisterLogsServer(s.conn, l)
		r := s.ctl("service", "logs", "--tail", "3", "web")
		const out = "web.1@host-m1 | one\nweb.10@host-m1 | no newline\ngone@host-m1   | four\n"
		const errs = "web.1@host-m1  | trouble\nError: incomplete log stream: node b\\n is down\n"
		if r.status != command.ExitError || r.out != out || r.errs != errs {
			t.Errorf("exit status %d, got\n%s%s\nwant\n%s%s", r.status, r.out, r.errs, out, errs)
		}
		if want := (&api.SubscribeLogsRequest{Selector: &api.LogSelector{ServiceIds: []string{"s1"}}, Options: &api.LogSubscriptionOptions{Tail: -4}}); !proto.Equal(l.asked[0], want) {
			t.Errorf("asked for %v, want %v", l.asked[0], want)
		}
	})
}

func TestLogsTellTheRunsOfAJobApart(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		withWeb(s)
		for id, run := range map[string]uint64{"r1": 1, "r2": 2} {
			s.write(func(tx *store.Tx) error {
				return tx.Create(&api.Task{Id: id, ServiceId: "s1", ServiceAnnotations: &api.Annotations{Name: "web"}, Slot: 1, JobIteration: &api.Version{Index: run}})
			})
		}
		api.RegisterLogsServer(s.conn, &logs{answers: []logAnswer{{lines: []*api.LogMessage{logLine("r1", 1, "done\n"), logLine("r2", 2, "done\n")}}}})
		if r, want := s.ctl("service", "logs", "web"), "web.1#1@host-m1 | done\nweb.1#2@host-m1 | done\n"; r.out != want {
			t.Errorf("got\n%s%s\nwant\n%s", r.out, r.errs, want)
		}
	})
}

func TestLogsJoinPartsAndFailAfterNotice(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		withWeb(s)
		first := logLine("t1", 1, "one ")
		api.RegisterLogsServer(s.conn, &logs{answers: []logAnswer{{lines: []*api.LogMessage{
			first, logLine("t1", 1, "line\n"), logstream.Notice(first.GetContext(), time.Unix(2, 0), "gap\x1b"), logLine("t1", 3, "end"),
		}}}})
		r := s.ctl("service", "logs", "web")
		if r.status != command.ExitError || r.out != "web.1@host-m1 | one line\nweb.1@host-m1 | end\n" ||
			!strings.HasPrefix(r.errs, "web.1@host-m1 | skep: gap\\x1b\nError: incomplete") {
			t.Errorf("exit status %d, got\n%s%s", r.status, r.out, r.errs)
		}
	})
}

func TestLogsAreSortedByTime(t *testing.T) {
	for _, follow := range []string{"--follow=false", "--follow"} {
		t.Run(follow, func(t *testing.T) {
			bubble(t, 1, 0, func(t *testing.T, s *swarm) {
				withWeb(s)
				api.RegisterLogsServer(s.conn, &logs{answers: []logAnswer{{lines: []*api.LogMessage{
					logLine("t10", 2, "two\n"), logLine("t10", 4, "four\n"), logLine("t1", 1, "one\n"), logLine("t1", 3, "three\n"), logLine("t1", 3, "and a half\n"),
				}}}})
				r := s.ctl("service", "logs", "--raw", follow, "web")
				if want := "one\ntwo\nthree\nand a half\nfour\n"; r.status != command.ExitOK || r.out != want {
					t.Errorf("exit status %d, got\n%s%s\nwant\n%s", r.status, r.out, r.errs, want)
				}
			})
		})
	}
}

func TestLogsFollowResumesAfterLeaderChange(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		withWeb(s)
		electing, err := status.New(codes.Unavailable, "the leader went away").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Second)})
		if err != nil {
			t.Fatal(err)
		}
		l := &logs{answers: []logAnswer{
			{[]*api.LogMessage{logLine("t1", 1, "one\n"), logLine("t10", 2, "two\n"), logLine("t1", 3, "three\n")}, electing.Err()},
			{nil, electing.Err()},
			{[]*api.LogMessage{logLine("t10", 2, "two\n"), logLine("t1", 3, "three\n"), logLine("t1", 4, "four\n")}, nil},
		}}
		api.RegisterLogsServer(s.conn, l)
		r := s.ctl("service", "logs", "--follow", "--raw", "--tail", "5", "web")
		if want := "one\ntwo\nthree\nfour\n"; r.status != command.ExitOK || r.out != want || r.errs != "" {
			t.Errorf("exit status %d, got\n%s%s\nwant\n%s", r.status, r.out, r.errs, want)
		}
		if got := l.asked[2].GetOptions(); got.GetTail() != 0 || got.GetSince().GetSeconds() != 1 || !got.GetFollow() {
			t.Errorf("asked again for %v, want all since just before 2", got)
		}
	})
}

func TestLogsFollowFailsWithoutLeader(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		withWeb(s)
		noLeader, err := status.New(codes.Unavailable, "the swarm has no leader").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Second)})
		if err != nil {
			t.Fatal(err)
		}
		l := &logs{answers: make([]logAnswer, 100)}
		for i := range l.answers {
			l.answers[i].err = noLeader.Err()
		}
		api.RegisterLogsServer(s.conn, l)
		s.ctl("service", "logs", "--follow", "web").expect(t, command.ExitUnavailable, "Error: the swarm has no leader")
	})
}
