package servicecmd

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/service/logstream"
)

// twoReadings serves one log to a follower and another afterwards. Each letter is a message, and "!" a notice.
type twoReadings struct{ followed, final string }

func (r twoReadings) SubscribeLogs(
	_ context.Context, request *api.SubscribeLogsRequest, _ ...grpc.CallOption,
) (api.Logs_SubscribeLogsClient, error) {
	if request.GetOptions().GetFollow() {
		return &reading{rest: r.followed}, nil
	}
	return &reading{rest: r.final}, nil
}

type reading struct {
	grpc.ClientStream
	rest string
}

func (*reading) Header() (metadata.MD, error) { return nil, nil }

func (r *reading) Recv() (*api.SubscribeLogsMessage, error) {
	if r.rest == "" {
		return nil, io.EOF
	}
	at := time.Unix(int64(r.rest[0]), 0)
	m := &api.LogMessage{Data: []byte(r.rest[:1]), Timestamp: timestamppb.New(at)}
	if r.rest[0] == '!' {
		m = logstream.Notice(nil, at, "lines are missing here")
	}
	r.rest = r.rest[1:]
	return &api.SubscribeLogsMessage{Messages: []*api.LogMessage{m}}, nil
}

func TestLossInTheLogOfAOneOffTaskIsDetected(t *testing.T) {
	t.Parallel()
	task := &api.Task{LogDriver: &api.Driver{Options: map[string]string{"max-size": "300", "max-file": "2"}}}
	for readings, want := range map[twoReadings]string{
		{"", "abcd"}:             "",
		{"ab", "abcd"}:           "",
		{"abcd", "abcd"}:         "",
		{"ac", "abcd"}:           "lines were lost",
		{"ab", "cd"}:             "lines were lost",
		{"abc", "c"}:             "lines were lost",
		{"a!", "a!d"}:            "lines are missing here",
		{"stuvwxyz", "stuvwxyz"}: "reached the limit of 300B",
	} {
		var out strings.Builder
		log := &taskLog{client: readings, stdout: printed{to: &out}}
		log.follow(t.Context(), task)
		err := log.finish(t.Context(), task)
		complete := err == nil && out.String() == readings.final
		if want == "" && !complete || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v: printed %q with error %v, want %q", readings, out.String(), err, want)
		}
	}
}
