package agent

import (
	"context"
	"io"
	"iter"
	"strings"
	"testing"

	"skep/agent/exec"
	"skep/api"
	"skep/internal/service/logstream"
)

// storedLog is a controller that yields its messages and then its error, if it has one.
type storedLog struct {
	exec.Controller
	messages []exec.LogMessage
	err      error
}

func (l storedLog) Logs(context.Context, exec.LogOptions) iter.Seq2[exec.LogMessage, error] {
	return func(yield func(exec.LogMessage, error) bool) {
		for _, m := range l.messages {
			if !yield(m, nil) {
				return
			}
		}
		if l.err != nil {
			yield(exec.LogMessage{}, l.err)
		}
	}
}

func TestReadTaskReportsMissingOutput(t *testing.T) {
	t.Parallel()
	line := []exec.LogMessage{{Data: []byte("a\n")}}
	for _, c := range []struct {
		name       string
		controller exec.Controller
		want       string
		fails      bool
	}{
		{"complete", storedLog{messages: line}, "a\n", false},
		{"gap", storedLog{messages: []exec.LogMessage{{Notice: true, Data: []byte("gap")}}}, "skep: gap\n", false},
		{"removed before reading", storedLog{err: exec.ErrControllerClosed}, "", false},
		{"removed while reading", storedLog{messages: line, err: exec.ErrControllerClosed},
			"a\nskep: lines may be missing here: the task was removed while its logs were being read\n", false},
		{"read error", storedLog{messages: line, err: io.ErrUnexpectedEOF}, "a\nskep: cannot read logs: unexpected EOF\n", true},
		{"no logs", struct{ exec.Controller }{}, "skep: cannot read logs: its runtime does not support logs\n", true},
	} {
		var got strings.Builder
		err := readTask(t.Context(), c.controller, &api.Task{Id: "t1"}, exec.LogOptions{}, func(m *api.LogMessage) error {
			if logstream.IsNotice(m) != strings.HasPrefix(string(m.Data), "skep:") || m.GetContext().GetTaskId() != "t1" {
				t.Errorf("%s: wrong attributes or context in %v", c.name, m)
			}
			got.Write(m.Data)
			return nil
		})
		if got.String() != c.want || (err != nil) != c.fails {
			t.Errorf("%s: got %q, %v; want %q", c.name, got.String(), err, c.want)
		}
	}
}
