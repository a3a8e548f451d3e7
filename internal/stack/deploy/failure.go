package deploy

import (
	"cmp"
	"fmt"

	"skep/api/skep"
	"skep/internal/service/converge"
)

// This file decides what the failure of a service means for its run.

// handleFailure gives up on a failing service, unless that has to wait.
func (r *Run) handleFailure(s *service) {
	if reason := r.whyFailureWaits(s); reason != "" {
		s.progress = converge.Progress{Text: reason}
		return
	}
	outcome := skep.StackDeploy_FAILED
	if s.removed() {
		outcome = skep.StackDeploy_REMOVED
	}
	s.RolledBack = s.failure.RolledBack
	s.FailedTaskId = cmp.Or(s.awaitedGuest, s.status).GetFailedTaskId()
	cause, summary := serviceFailure(s.Name, s.failure.Text), s.failure.Summary
	if s.failure.Service != s.Name { // a guest, which can be examined after the removal of s
		cause = newCause(skep.DeployCause_SERVICE_FAILED, s.failure.Service, s.failure.Text)
		summary = cause.Text
	}
	if s.awaitedGuest != nil {
		blameGuest(s.DeployedService)
		summary = "runs, but " + summary
	}
	r.fail(s, outcome, cause, summary)
}

// whyFailureWaits returns the progress text of a service that stays in stateFailing, or "".
func (r *Run) whyFailureWaits(s *service) string {
	if r.expired() || s.removed() {
		return ""
	}
	if owner := r.repairableOwnerOf(s); owner != nil { // retryGuests may repair it
		return "still fails in the network of " + owner.Name
	}
	if !r.undoable() || !s.Changed {
		return ""
	}
	if other := r.vulnerableToUndo(s); other != nil {
		return "has failed; the undo waits for " + other.Name + ", which may be at work on its data"
	}
	return ""
}

// fail gives up on a service, and stops a deploy that cannot reach its goal without it.
func (r *Run) fail(s *service, outcome skep.StackDeploy_Outcome, cause *skep.DeployCause, summary string) {
	s.markFailed(summary)
	e, res := sideFailure, result{outcome: outcome, cause: cause, service: s.Name}
	if s.Changed {
		e = changeFailed
	}
	if r.writesAll() {
		r.noteOutcome(e, res)
		return
	}
	goesOn := r.goesOnWithout(s)
	blocksChange := r.failDependents(s)
	if goesOn && !blocksChange {
		r.noteOutcome(e, res)
	} else {
		r.stop(cannotContinue, res)
	}
}

// goesOnWithout reports whether a deploy has a reason to continue after the failure of s.
func (r *Run) goesOnWithout(s *service) bool {
	if !s.Changed {
		return true // it may have been failing already, and deploying the others may repair it
	}
	optional := false
	for _, other := range r.services {
		if other.Written || !other.dependsOn(s.Name) {
			continue
		}
		if other.requires(s.Name) {
			return false
		}
		optional = true
	}
	return optional || r.record.Options.GetDetach()
}

// failDependents gives up on the unchanged services that cannot be written without s. It reports whether a changed
// one cannot be written either.
func (r *Run) failDependents(s *service) (blocksChange bool) {
	for _, other := range r.services {
		if !other.state().unwritten() || !other.requires(s.Name) {
			continue
		}
		if other.Changed {
			blocksChange = true
			continue
		}
		other.markFailed("requires " + s.Name)
		if r.failDependents(other) {
			blocksChange = true
		}
	}
	return blocksChange
}

// giveUpOnUnchanged fails the services that are still waited for, none of which the deploy changes.
func (r *Run) giveUpOnUnchanged() {
	for _, s := range r.services {
		if !s.state().watched() || s.state() == stateSettled {
			continue
		}
		cause := fmt.Sprintf("%s %s failed to %s: %s\nSee 'swarmctl service explain %[2]s'.",
			s.waiter.Kind, s.Name, s.waiter.Goal, s.progress.Text)
		s.markFailed(s.progress.Text)
		r.noteOutcome(sideFailure, result{outcome: skep.StackDeploy_FAILED, cause: serviceFailure(s.Name, cause), service: s.Name})
	}
	r.noteOutcome(sideFailure, result{outcome: skep.StackDeploy_TIMED_OUT}) // if they are all unwritten
}
