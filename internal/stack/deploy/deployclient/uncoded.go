package deployclient

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"skep/api/skep"
)

// Releases up to 0.13.0 store and send these facts only as text. The words are theirs, and must not follow a change of
// today's messages.
const uncodedIdle = "for 'swarmctl run "

var uncodedPortTaken = regexp.MustCompile(`already has ports? \d`)

// IsIdle reports whether run has recorded a revision for a service without replicas.
func IsIdle(r *skep.StackRevision) bool { return r.Idle || strings.HasPrefix(r.Message, uncodedIdle) }

// IsPortRefusal reports whether a plan was refused because a program or a container has one of its ports.
func IsPortRefusal(err error) bool {
	refusal, isRefusal := errors.AsType[*refusalError](err)
	if isRefusal && slices.ContainsFunc(refusal.problems, (*skep.StackProblem).GetPortTaken) {
		return true
	}
	return uncodedPortTaken.MatchString(err.Error())
}
