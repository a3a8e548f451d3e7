package explain

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// RevisionFailure returns one line on why a revision has failed, or "" once the record of its deploy is gone. It hides the
// revision's own values, which no service has after an undo.
func RevisionFailure(s *store.Snapshot, stack string, v *skep.StackRevision) string {
	if v.Outcome == skep.StackRevision_SUCCEEDED {
		return ""
	}
	deploys := collection.Deploys().All(s)
	i := slices.IndexFunc(deploys, func(d *skep.StackDeploy) bool {
		return d.Stack == stack && d.Revision == v.Number && d.Operation == skep.StackDeploy_DEPLOY
	})
	if i < 0 {
		return ""
	}
	content, err := revision.Content(s, stack, v)
	if err != nil {
		return ""
	}
	cause := causeOfDeploy(deploys[i])
	for _, service := range content.GetServices() {
		cause = redact.Of(s, nil, service.Spec).Message(cause)
	}
	first, _, _ := strings.Cut(cause, "\n")
	return first
}

func causeOfDeploy(d *skep.StackDeploy) string {
	if d.Outcome == skep.StackDeploy_CANCELLED {
		return "the deploy was stopped: " + d.Cause
	}
	if d.Outcome != skep.StackDeploy_TIMED_OUT {
		return d.Cause
	}
	cause := fmt.Sprint("the deploy timed out after ", d.Options.GetTimeout().AsDuration())
	for _, service := range d.Services {
		if service.Written && !service.Finished && service.Text != "" {
			return fmt.Sprintf("%s waiting for %s: %s", cause, service.Name, service.Text)
		}
	}
	return cause
}
