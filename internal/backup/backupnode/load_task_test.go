package backupnode

import (
	"os/exec"
	"strings"
	"testing"
)

func TestLoadMustReadASmallDump(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]int{"cat": 0, "true": 1, "read -r first": 1, "cat; exit 7": 7} {
		argv := readingAllInput([]string{"/bin/sh", "-c", command})
		load := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		load.Stdin = strings.NewReader("first\nlast")
		if err := load.Run(); load.ProcessState.ExitCode() != want {
			t.Errorf("%s: got %v, want status %d", command, err, want)
		}
	}
}
