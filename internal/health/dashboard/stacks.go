package dashboard

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/explain"
	"skep/internal/service/describe"
	"skep/store/revision"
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
	Name       string
	Claims     []claimRow
	MoreClaims int
	// Revisions are sorted newest first.
	Revisions []revisionRow
	// Drift names what differs from the newest revision, without the values.
	Drift     []string
	MoreDrift int
	// Updates is nil unless the stack has automatic updates.
	Updates *autoUpdates
}

type autoUpdates struct {
	LastTime, Last string
	Next           []string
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
	for _, group := range d.Stacks {
		for i, row := range group.Services {
			group.Services[i].Reason = withHostnames(r.snapshot, row.Reason)
		}
	}
	d.Claims, d.MoreClaims = claimRows(r.snapshot, func(c *skep.VolumeClaim) bool { return claims.BelongsTo(r.snapshot, c.Service, name) })
	for _, v := range slices.Backward(history.Revisions) {
		d.Revisions = append(d.Revisions, revisionRow{
			Number: v.Number, Outcome: outcomeBadge(v.Outcome), Time: timestamp(v.Time.AsTime()),
			User: clip(v.User, maxNameLen), Action: describe.RevisionAction(v), Message: redactor.message(v.Message),
			Cause: withHostnames(r.snapshot, redactor.message(explain.RevisionFailure(r.snapshot, name, v))),
		})
	}
	history.Drift, d.MoreDrift = head(history.Drift, maxDrift)
	for _, change := range history.Drift {
		d.Drift = append(d.Drift, redactor.message(driftText(change)))
	}
	if updates := history.GetAutoUpdates(); updates != nil {
		d.Updates = &autoUpdates{LastTime: timestamp(updates.LastAt.AsTime()), Last: redactor.message(updates.Last)}
		for _, next := range updates.Next {
			d.Updates.Next = append(d.Updates.Next, redactor.message(next))
		}
	}
	return page{"stack", d}
}

// history returns what 'swarmctl stack history' shows or, without a leader, the revisions as stored.
func (s *Server) history(r request, stack string) *skep.ListStackRevisionsResponse {
	stored := revision.All(r.snapshot, stack)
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
