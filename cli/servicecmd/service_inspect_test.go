package servicecmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"skep/api"
	"skep/cli/output"
	"skep/cli/specflags"
)

func TestServiceInspect(t *testing.T) {
	t.Parallel()
	set := pflag.NewFlagSet("create", pflag.ContinueOnError)
	flags := specflags.New(set)
	if err := set.Parse([]string{"--process", "web", "--stop-delay", "5s", "--stop-grace-period", "20s", "--update-parallelism", "2", "--update-order", "start-first",
		"--update-delay", "1s", "--update-on-failure", "rollback", "--update-max-failure-ratio", "0.25", "--spread", "node.labels.zone", "--platform", "linux", "--replicas-max-per-node", "3"}); err != nil {
		t.Fatal(err)
	}
	d := specflags.NewDraft(&api.ServiceSpec{}, nil, nil)
	if err := flags.Apply(t.Context(), d, nil); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	s := &output.Summary{Writer: output.NewTabWriter(&out)}
	summarizeService(s, &api.Service{Spec: d.Spec})
	if err := s.Writer.Flush(); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"Stop: SIGTERM after 5s, killed after 20s more", "Spread over: node.labels.zone", "Platform: linux", "Max per node: 3",
		"Updates: 2 at once, start-first, 1s delay, rollback on failure of more than 25%",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("output %q does not contain %q", got, want)
		}
	}
}

func TestUpdateStatusSaysEachFactOnce(t *testing.T) {
	t.Parallel()
	for want, status := range map[string]*api.UpdateStatus{
		"Completed":               {State: api.UpdateStatus_COMPLETED, Message: "update completed"},
		"Updating":                {State: api.UpdateStatus_UPDATING, Message: "update in progress"},
		"Paused on request":       {State: api.UpdateStatus_PAUSED, Message: "update paused on request"},
		"Rollback completed: why": {State: api.UpdateStatus_ROLLBACK_COMPLETED, Message: "rollback completed: why"},
		"Rollback started: why":   {State: api.UpdateStatus_ROLLBACK_STARTED, Message: "why"},
		"Paused":                  {State: api.UpdateStatus_PAUSED},
	} {
		if got := updateStatusText(status); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
