package dashboard

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/observe/describe"
	"skep/internal/observe/redact"
	"skep/internal/stack/object"
	"skep/internal/stack/revision"
	"skep/store"
)

const maxDrift = 20

// stackLink returns a stack's name, with a path unless the name is empty or too long for a link.
func stackLink(name string) link {
	if name == "" || len(name) > maxNameLen {
		return link{Text: clip(name, maxNameLen)}
	}
	return link{name, "/stacks/" + url.PathEscape(name)}
}

type stackDetail struct {
	serviceList
	Name string
	// Revisions are sorted newest first.
	Revisions []revisionRow
	// Drift names what differs from the newest revision, without the values.
	Drift     []string
	MoreDrift int
}

type revisionRow struct {
	Number                      uint64
	Outcome                     badge
	Time, User, Action, Message string
	// Cause says why the revision has failed, while the record of its deploy is kept.
	Cause string
}

func (s *Server) stackPage(r request) page {
	name, summary := r.PathValue("name"), s.summarize(r.snapshot)
	var services []serviceStatus
	var ids []string
	for _, status := range summary.services {
		if status.stack() == name {
			services, ids = append(services, status), append(ids, status.service.GetId())
		}
	}
	history, redactor := s.history(r, name), redactorOf(r.snapshot, ids...)
	if len(services) == 0 && len(history.Revisions) == 0 {
		return notFound("stack")
	}
	d := stackDetail{Name: clip(name, maxNameLen)}
	services, d.Pager = paginate(r, services, rowsPerPage)
	d.Stacks = stackGroups(summary, services, newRedactors(r.snapshot))
	causes := map[uint64]string{}
	for _, deploy := range object.FileDeploysOf(r.snapshot, name) {
		causes[deploy.Revision] = deploy.Cause
	}
	for _, v := range slices.Backward(history.Revisions) {
		d.Revisions = append(d.Revisions, revisionRow{
			Number: v.Number, Outcome: outcomeBadge(v.Outcome), Time: timestamp(v.Time.AsTime()),
			User: clip(v.User, maxNameLen), Action: describe.RevisionAction(v), Message: redactor.message(v.Message),
			Cause: redactor.message(failureOf(r.snapshot, name, v, causes[v.Number])),
		})
	}
	history.Drift, d.MoreDrift = head(history.Drift, maxDrift)
	for _, change := range history.Drift {
		d.Drift = append(d.Drift, redactor.message(driftText(change)))
	}
	return page{"stack", d}
}

// failureOf returns the first line of the cause of a failed revision. It hides the revision's own values, which no
// service has after an undo.
func failureOf(s *store.Snapshot, stack string, v *skep.StackRevision, cause string) string {
	if cause == "" || v.Outcome == skep.StackRevision_SUCCEEDED {
		return ""
	}
	content, err := revision.Content(s, stack, v)
	if err != nil {
		return ""
	}
	for _, service := range content.GetServices() {
		cause = redact.Of(s, nil, service.Spec).Message(cause)
	}
	first, _, _ := strings.Cut(cause, "\n")
	return first
}

// history returns what 'swarmctl stack history' shows or, without a leader, the revisions as stored.
func (s *Server) history(r request, stack string) *skep.ListStackRevisionsResponse {
	stored := revision.List(r.snapshot, stack)
	if len(stored) > 0 && r.hasLeader() {
		ctx, cancel := context.WithTimeout(r.Context(), leaderTimeout)
		defer cancel()
		client := skep.NewStackHistoryClient(s.cfg.Conn)
		if history, err := client.ListRevisions(ctx, &skep.ListStackRevisionsRequest{Stack: stack}); err == nil {
			return history
		}
	}
	return &skep.ListStackRevisionsResponse{Revisions: stored}
}

func driftText(change *skep.StackChange) string {
	object := change.Kind + " " + change.Name
	switch change.Action {
	case skep.StackChange_CREATE:
		return object + " is not in the revision"
	case skep.StackChange_REMOVE:
		return object + " is missing"
	}
	var paths []string
	for _, f := range change.Fields {
		paths = append(paths, f.Path)
	}
	return strings.TrimSuffix(object+" differs: "+strings.Join(paths, ", "), ": ")
}

func outcomeBadge(outcome skep.StackRevision_Outcome) badge {
	switch outcome {
	case skep.StackRevision_SUCCEEDED:
		return badge{words(outcome), toneGood}
	case skep.StackRevision_FAILED:
		return badge{words(outcome), toneBad}
	}
	return badge{words(outcome), toneBusy}
}
