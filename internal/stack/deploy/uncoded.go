package deploy

import (
	"slices"
	"strings"

	"skep/api/skep"
)

// This file reads what releases up to 0.13.0 have stored only as text. The words are theirs, and must not follow a
// change of today's messages.
const (
	uncodedSubject   = "service "
	uncodedSeeLine   = "See 'swarmctl "
	uncodedSeeLogs   = "see 'swarmctl service logs "
	uncodedImageKept = "Fix the cause and deploy again. Or run '"
	uncodedAllExited = "it exited with status 0 and is not running"
)

// parseUncodedCause returns the parts of a cause that has none. It recognizes only the code that decides something.
func parseUncodedCause(d *skep.StackDeploy) *skep.DeployCause {
	cause := otherCause(d.Cause)
	if strings.HasPrefix(cause.Next, uncodedImageKept) {
		cause.Code = skep.DeployCause_IMAGE_KEPT
	}
	for _, s := range d.Services {
		if strings.HasPrefix(cause.Text, uncodedSubject+s.Name+" ") {
			cause.Subject = s.Name
			break
		}
	}
	examinesFailed := func(line string) bool {
		return strings.HasPrefix(line, uncodedSeeLine) && strings.Contains(line, " "+d.FailedService+"'")
	}
	lines := strings.Split(strings.ReplaceAll(cause.Next, uncodedSeeLogs+d.FailedService+"'; ", ""), "\n")
	cause.NextAfterRemoval = strings.Join(slices.DeleteFunc(lines, examinesFailed), "\n")
	return cause
}

// HasExited reports whether a service has finished with all of its tasks exited, with status 0.
func HasExited(s *skep.DeployedService) bool {
	if !s.Finished || s.Reason == "" {
		return false
	}
	return s.Reason == s.AllExitedReason || s.Reason == uncodedAllExited
}
