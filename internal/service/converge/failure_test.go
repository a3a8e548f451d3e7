package converge

import (
	"strings"
	"testing"
	"time"

	"skep/api"
)

func TestDetailsSuggestAStartPeriod(t *testing.T) {
	t.Parallel()
	read := Reader{Logs: func(string, int, time.Time) (string, error) { return "", nil }, CheckOutput: func(string) string { return "" }}
	for cause, want := range map[string]bool{
		"task: non-zero exit (137): dockerexec: unhealthy container": true, "task: non-zero exit (1)": false,
	} {
		task := &api.Task{Status: &api.TaskStatus{State: api.TaskState_FAILED, Err: cause}}
		if got := Details("", task, read); strings.Contains(got, "healthcheck.start_period") != want {
			t.Errorf("%s: got %q", cause, got)
		}
	}
}
