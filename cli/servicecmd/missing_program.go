package servicecmd

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
)

// maxStartFailure bounds the line with which an engine reports that a command did not start.
const maxStartFailure = 1024

// outputHead remembers the beginning of a command's output. An engine reports a missing program there, as if the command
// had printed it.
type outputHead struct {
	io.Writer
	head []byte
}

func (o *outputHead) Write(p []byte) (int, error) {
	o.head = append(o.head, p[:min(len(p), maxStartFailure-len(o.head))]...)
	return o.Writer.Write(p)
}

// missingProgramError says that a container lacks the program of a command.
type missingProgramError struct {
	program string
	status  int
}

// findMissingProgram returns a *missingProgramError if the exit status and the output show that the engine did not find program.
func findMissingProgram(program string, status int, output string) error {
	didNotStart := (status == 126 || status == 127) && strings.HasPrefix(output, "OCI runtime exec failed")
	notInPath := strings.Contains(output, "executable file") && strings.Contains(output, "not found")
	noSuchFile := strings.Contains(output, "stat "+program+": no such file or directory")
	if didNotStart && (notInPath || noSuchFile) {
		return &missingProgramError{program: program, status: status}
	}
	return nil
}

func (e *missingProgramError) Error() string {
	const alternatives = `copy files with 'swarmctl cp', or follow "Look into a container without a shell" in docs/troubleshooting.md`
	name := path.Base(e.program)
	switch {
	case name == "sh":
		return fmt.Sprintf("the container has no shell (%.80s): run one of its own programs, %s", e.program, alternatives)
	case slices.Contains([]string{"bash", "ash", "dash", "zsh"}, name):
		return fmt.Sprintf("the container has no %.80s: try sh; if it has no shell at all, %s", e.program, alternatives)
	}
	return fmt.Sprintf("the container has no program %.80q", e.program)
}

// IsMissingProgram reports whether err says that a container lacks the first program of a command.
func IsMissingProgram(err error) bool {
	_, isMissing := errors.AsType[*missingProgramError](err)
	return isMissing
}
