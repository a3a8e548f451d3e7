package stackcmd

import (
	"fmt"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

func TestLogLinesOfADeployInAPipeAreBounded(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	w := &deployWatch{App: &command.App{Console: &output.Console{Out: &out}}}
	for _, service := range []string{"a", "b", "c", "d"} {
		for reading := range 10 {
			lines := strings.Repeat("\n  | "+strings.Repeat("x", 95), 29)
			w.sayLog(&skep.DeployedService{Name: service, Log: fmt.Sprint("Last log lines of ", service, ":", lines, "\n  | end ", reading)})
		}
		if n := strings.Count(out.String(), "see 'swarmctl service logs "+service+"'"); n != 1 {
			t.Errorf("the rest of the log of %s is mentioned %d times", service, n)
		}
	}
	if log := out.String(); len(log) > 9<<10 || !strings.Contains(log, "| end 1\nFurther") || !strings.Contains(log, "lines of b:") {
		t.Errorf("got %d bytes:\n%s", len(log), log)
	}
}
