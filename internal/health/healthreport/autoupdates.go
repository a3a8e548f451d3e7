package healthreport

import (
	"fmt"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/health/status"
	"skep/internal/state"
	"skep/store/collection"
)

const (
	// skipPatience is how long the updates of a tag may be skipped before that is a warning.
	skipPatience = 14 * 24 * time.Hour
	// updatePatience is how long one phase of an update accounts for the problems of its stack's services.
	updatePatience = 30 * time.Minute
)

// checkAutoUpdates must follow the checks of the services, whose problems an update can cause.
func (h *check) checkAutoUpdates() {
	if h.Snapshot == nil {
		return
	}
	for _, record := range collection.AutoUpdates().SortedBy(h.Snapshot, (*skep.AutoUpdates).GetStack) {
		h.checkSkippedUpdates(record)
		u, exists := collection.UnattendedUpdates().Get(h.Snapshot, state.UnattendedUpdateID(record.Stack))
		if !exists {
			continue
		}
		switch {
		case u.Phase != skep.UnattendedUpdate_ENDED:
			h.noteRunningUpdate(u)
		case record.AwaitsOwner:
			h.reportBrokenUpdate(u)
		}
	}
}

func (h *check) checkSkippedUpdates(record *skep.AutoUpdates) {
	for _, t := range record.Tags {
		if t.SkippedSince == nil || h.Now.Sub(t.SkippedSince.AsTime()) < skipPatience {
			continue
		}
		about := ofStack(record.Stack)
		about.object += "/" + t.Tag
		h.report(finding{
			kind: problem.AutoUpdateSkipped, about: about, why: t.SkipReason,
			what: fmt.Sprintf("the updates of %s in stack %s have been skipped since %s", t.Tag, record.Stack, t.SkippedSince.AsTime().Format(time.DateOnly)),
		})
	}
}

func (h *check) noteRunningUpdate(u *skep.UnattendedUpdate) {
	stopsServices := u.Phase != skep.UnattendedUpdate_PREPARING
	if stopsServices && h.Now.Sub(u.PhaseSince.AsTime()) < updatePatience {
		h.blameUpdate(u.Stack)
	}
	h.report(finding{
		kind: problem.AutoUpdate, about: ofStack(u.Stack),
		what: "stack " + u.Stack + " is being updated", why: "new images: " + status.UpdateChanges(h.Snapshot, u),
	})
}

func (h *check) reportBrokenUpdate(u *skep.UnattendedUpdate) {
	h.blameUpdate(u.Stack)
	cause, log := status.UpdateFailure(h.Snapshot, u)
	if u.Outcome == skep.UnattendedUpdate_SUPERSEDED {
		cause = "the former image fails on data that the new one may have migrated; " + cause
	}
	f := finding{
		kind: problem.AutoUpdate, about: ofStack(u.Stack), worse: true,
		what: "the automatic update of stack " + u.Stack + " has failed, and needs you", why: fmt.Sprintf("%s: %.800s", status.UpdateChanges(h.Snapshot, u), cause),
	}
	if len(log) > 0 {
		const shown = 3
		f.why += "; the last lines of output: " + strings.Join(log[max(0, len(log)-shown):], " | ")
	}
	if u.Command != "" {
		f.next = "run '" + u.Command + "'"
		if u.NeedsBackup {
			f.next += ", which sets aside what was written since the update's backup"
		}
	}
	h.report(f)
}

// blameUpdate makes the outages of a stack consequences of its update, so that receivers get one message.
func (h *check) blameUpdate(stack string) {
	for _, p := range h.response.Problems {
		svc, _ := h.Snapshot.Services.Get(p.ServiceId)
		isOutage := p.Id == problem.ServiceFailing.ID(p.ServiceId) || problem.AboutSite(p)
		if isOutage && p.CausedBy == "" && status.StackOf(svc) == stack {
			p.CausedBy = problem.AutoUpdate.ID(stack)
		}
	}
}
