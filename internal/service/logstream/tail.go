package logstream

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"skep/api"
	"skep/internal/sys/escape"
)

// maxTailLine is the most bytes of a line that Tail returns.
const maxTailLine = 1000

// Tail returns the last lines of a task's output from a log broker in this process, escaped for a terminal.
// It hides credentials, and leaves out the lines after until, unless that is zero.
func Tail(ctx context.Context, broker api.LogsServer, taskID string, lines int, until time.Time) (string, error) {
	ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(HideCredentialsKey, "true"))
	stream := &tailStream{ctx: ctx, limit: lines, until: until}
	err := broker.SubscribeLogs(&api.SubscribeLogsRequest{
		Selector: &api.LogSelector{TaskIds: []string{taskID}}, Options: &api.LogSubscriptionOptions{Tail: -int64(lines) - 1},
	}, stream)
	return strings.Join(stream.lines, "\n"), err
}

// tailStream has the methods of a server stream that the broker uses.
type tailStream struct {
	grpc.ServerStream
	ctx   context.Context
	limit int
	until time.Time
	lines []string
}

func (s *tailStream) Context() context.Context     { return s.ctx }
func (s *tailStream) SendHeader(metadata.MD) error { return nil }

func (s *tailStream) Send(batch *api.SubscribeLogsMessage) error {
	for _, m := range batch.GetMessages() {
		if !s.until.IsZero() && m.GetTimestamp().AsTime().After(s.until) {
			continue
		}
		line := escape.WithoutSequences(string(m.GetData()))
		line = strings.TrimRight(line[:min(len(line), maxTailLine)], "\r\n")
		s.lines = append(s.lines, escape.Lines(strings.ToValidUTF8(line, "\uFFFD")))
	}
	s.lines = s.lines[max(len(s.lines)-s.limit, 0):]
	return nil
}
