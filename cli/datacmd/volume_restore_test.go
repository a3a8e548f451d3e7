package datacmd

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

func TestRestoreDoesNotRepeatTheWarningsOfItsPlan(t *testing.T) {
	t.Parallel()
	var errs strings.Builder
	a := &command.App{Console: &output.Console{Err: &errs}}
	printRestored(a, []*skep.VolumeRestore{{Warnings: []string{"point DNS", "a task still runs"}}}, []string{"point DNS"})
	if got := errs.String(); got != "Warning: a task still runs\n" {
		t.Errorf("got %q", got)
	}
}
