package servicecmd

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/cli/output"
	"skep/internal/testing/inproc"
)

// logsFunc serves log subscriptions with a function.
type logsFunc struct {
	api.UnimplementedLogsServer
	serve func(grpc.ServerStreamingServer[api.SubscribeLogsMessage]) error
}

func (s logsFunc) SubscribeLogs(_ *api.SubscribeLogsRequest, stream grpc.ServerStreamingServer[api.SubscribeLogsMessage]) error {
	return s.serve(stream)
}

// timedWriter records the time at which each line is written.
type timedWriter []time.Time

func (w *timedWriter) Write(p []byte) (int, error) {
	for range strings.Lines(string(p)) {
		*w = append(*w, time.Now())
	}
	return len(p), nil
}

func TestLogsFlushUnderContinuousOutput(t *testing.T) {
	for follow, longest := range map[bool]time.Duration{true: liveHold, false: batchHold} {
		synctest.Test(t, func(t *testing.T) {
			conn, came := &inproc.Conn{}, &timedWriter{}
			api.RegisterLogsServer(conn, logsFunc{serve: func(stream grpc.ServerStreamingServer[api.SubscribeLogsMessage]) error {
				for i := range int64(100) {
					word := &api.LogMessage{
						Context: &api.LogContext{TaskId: "t1", NodeId: "m1"}, Timestamp: timestamppb.New(time.Unix(i, 0)),
						Stream: api.LogStream_LOG_STREAM_STDOUT, Data: []byte("word\n"),
					}
					if err := stream.Send(&api.SubscribeLogsMessage{Messages: []*api.LogMessage{word}}); err != nil {
						return err
					}
					time.Sleep(100 * time.Millisecond)
				}
				return nil
			}})
			p := &logPrinter{Console: &output.Console{Out: came, NoResolve: true}, prefixes: map[string]prefix{}}
			began := time.Now()
			request := &api.SubscribeLogsRequest{Options: &api.LogSubscriptionOptions{Follow: follow}}
			if err := p.copy(t.Context(), api.NewLogsClient(conn), request); err != nil || len(*came) != 100 {
				t.Fatalf("follow %v: %d lines of 100, and %v", follow, len(*came), err)
			}
			if waited := (*came)[0].Sub(began); waited > longest {
				t.Errorf("follow %v: the first line came after %v, want %v", follow, waited, longest)
			}
			if late := (*came)[99].Sub(began); follow && late > 10*time.Second {
				t.Errorf("the last line came after %v, want as soon as it was written", late)
			}
		})
	}
}

func TestLogPrefixColour(t *testing.T) {
	t.Parallel()
	p := &logPrinter{Console: &output.Console{NoResolve: true}, prefixes: make(map[string]prefix)}
	for _, c := range []struct {
		task     string
		coloured bool
		want     string
	}{
		{"t1", true, "\x1b[36mt1@n | \x1b[0m"},
		{"t22", true, "\x1b[33mt22@n | \x1b[0m"},
		{"t1", true, "\x1b[36mt1@n  | \x1b[0m"},
		{"t1", false, "t1@n  | "},
		{"t\n", false, `t\n@n | `},
	} {
		if got := p.prefix(t.Context(), &api.LogContext{TaskId: c.task, NodeId: "n"}, c.coloured); got != c.want {
			t.Errorf("%s: got %q, want %q", c.task, got, c.want)
		}
	}
}

func TestLogsPassOnlyColoursToATerminal(t *testing.T) {
	t.Parallel()
	const logged = "\x1b[2J\x1b]0;title\a\x1b[31mred\x1b[0m\xff\r\n"
	for terminal, want := range map[bool]string{true: "\x1b[31mred\x1b[0m\uFFFD\n", false: logged} {
		p := &logPrinter{Console: &output.Console{}, flags: LogFlags{Raw: true}, target: standardOutput, terminal: terminal}
		if err := p.print(t.Context(), &api.LogMessage{Data: []byte(logged)}); err != nil || string(p.unwritten) != want {
			t.Errorf("terminal %v: got %q (%v), want %q", terminal, p.unwritten, err, want)
		}
	}
}

func TestLogsSince(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 17, 4, 5, 0, time.FixedZone("", 2*60*60))
	for since, want := range map[string]string{
		"10m":                       "2026-01-02T14:54:05Z",
		"2026-01-01T00:00:00+01:00": "2025-12-31T23:00:00Z",
		"2026-01-02":                "2026-01-01T22:00:00Z",
		"2026-01-02T13:23:37.5":     "2026-01-02T11:23:37Z",
		"1700000000.5":              "2023-11-14T22:13:20Z",
		"20260102":                  `--since "20260102" is neither`,
		"yesterday":                 `--since "yesterday" is neither`,
		"10":                        `--since "10" is neither`,
	} {
		o, err := (&LogFlags{Since: since}).options(now)
		got := o.GetSince().AsTime().Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", since, got, want)
		}
	}
}

func TestTailAll(t *testing.T) {
	t.Parallel()
	if v := TailValue(5); v.Set("all") != nil || v != 0 {
		t.Errorf("got a tail of %d, want 0", v)
	}
}
