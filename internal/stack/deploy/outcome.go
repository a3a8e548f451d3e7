package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/text/escape"
	"skep/internal/workload/converge"
	"skep/model"
)

// ModifiedText says that a service no longer has the spec that a deploy found or left.
const ModifiedText = "another client changed it during the deployment; wait for that client to finish and deploy again"

// Pulling takes the place of a predecessor in the response to a write, for a service that waits for its image.
// No service can have this name.
const Pulling = "(image)"

// PullError is the result of a write that has removed nothing, because a node cannot get the image of a service.
type PullError struct{ Service, Image, Node, Cause string }

func (e *PullError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("service %s was not deployed, because node %s cannot get its image: %s\nWhat it replaces keeps running.\n%s",
		e.Service, e.Node, escape.Line(e.Cause), converge.LoginAdvice(e.Image, e.Cause)))
}

// Cancel stops a deploy that is still writing. An atomic one is then undone.
func (r *Run) Cancel(cause string) {
	if r.record.Phase == skep.StackDeploy_WRITING && !r.undoes() {
		r.Stop(skep.StackDeploy_CANCELLED, cause)
	}
}

// Stop decides the outcome. An atomic deploy that is still writing is then undone.
func (r *Run) Stop(outcome skep.StackDeploy_Outcome, cause string) { r.stopFor(outcome, cause, "") }

// Close ends a run without an undo.
func (r *Run) Close(outcome skep.StackDeploy_Outcome, cause string) {
	if r.record.Phase != skep.StackDeploy_UNDOING {
		r.Stop(outcome, cause)
	}
	r.enter(skep.StackDeploy_ENDED)
}

// Hurry makes an undo write the rest at once and end, because a newer deploy is waiting.
func (r *Run) Hurry(cause string, now time.Time) {
	if r.record.Phase == skep.StackDeploy_WRITING && r.record.Outcome != skep.StackDeploy_SUPERSEDED {
		r.record.Outcome, r.record.Cause, r.record.FailedService = skep.StackDeploy_SUPERSEDED, cause, ""
		r.record.Deadline, r.record.Options.ExemptStopDelays, r.unsaved = timestamppb.New(now), false, true
	}
}

// Undoing names the deploy that undoes this one.
func (r *Run) Undoing(id string) { r.record.UndoId, r.unsaved = id, true }

// Undone ends a run whose undo is over, or that has nothing to undo.
func (r *Run) Undone(warnings ...string) {
	r.record.Warnings = append(r.record.Warnings, warnings...)
	r.enter(skep.StackDeploy_ENDED)
}

func (r *Run) stopFor(outcome skep.StackDeploy_Outcome, cause, service string) {
	r.record.Outcome, r.record.Cause, r.record.FailedService = outcome, cause, service
	r.conclude()
}

// conclude makes the outcome final. While an undo would interrupt work on data, it only notes that work in the record,
// and [Run.next] calls it again.
func (r *Run) conclude() {
	r.describe(r.record, r.observedAt)
	var atWork []string
	onRequest := r.record.Outcome == skep.StackDeploy_CANCELLED || r.record.Outcome == skep.StackDeploy_SUPERSEDED
	if r.undoable() && !onRequest || r.record.Outcome == skep.StackDeploy_TIMED_OUT {
		atWork = r.atWork()
	}
	if !slices.Equal(atWork, r.record.AtWork) {
		r.record.AtWork, r.unsaved = atWork, true
	}
	switch {
	case r.undoable() && len(atWork) == 0:
		r.enter(skep.StackDeploy_UNDOING)
	case !r.undoable(), r.expired(r.observedAt):
		r.noteSpared()
		r.enter(skep.StackDeploy_ENDED)
	}
}

// undoable reports whether a failure would be undone.
func (r *Run) undoable() bool {
	return r.record.Options.GetAtomic() && r.record.Phase == skep.StackDeploy_WRITING && !r.undoes()
}

func (r *Run) enter(phase skep.StackDeploy_Phase) { r.record.Phase, r.unsaved = phase, true }

// setOutcome notes the first failure that does not stop the run. It becomes final at the end.
func (r *Run) setOutcome(outcome skep.StackDeploy_Outcome, cause, service string) {
	if r.record.Outcome == skep.StackDeploy_PENDING {
		r.record.Outcome, r.record.Cause, r.record.FailedService = outcome, cause, service
	}
}

// pruned ends the last phase. A detached deploy gets there early, and then waits like any other.
func (r *Run) pruned() {
	if r.record.Options.GetDetach() {
		r.record.Options.Detach = false
		r.enter(skep.StackDeploy_WRITING)
		return
	}
	r.setOutcome(skep.StackDeploy_SUCCEEDED, "", "")
	r.conclude()
}

func (r *Run) serviceFailed(s *service, failure *converge.Failure) {
	outcome := skep.StackDeploy_FAILED
	if failure.Removed {
		outcome = skep.StackDeploy_REMOVED
	}
	s.RolledBack, s.FailedTaskId = failure.RolledBack, cmp.Or(s.awaitedClient, s.status).GetFailedTaskId()
	summary, _, _ := strings.Cut(strings.TrimPrefix(failure.Text, s.waiter.Kind+" "+s.Name+" "), "\n")
	if s.awaitedClient != nil {
		s.ClientFailed, summary = true, "runs, but "+summary
	}
	r.fail(s, outcome, failure.Text, summary)
}

// fail gives up on a service, and stops the run if that cannot reach its goal without it. A service that was
// failing already must not keep the others from being deployed, which may repair it.
func (r *Run) fail(s *service, outcome skep.StackDeploy_Outcome, cause, summary string) {
	s.Failed, s.Text, s.predecessor, r.unsaved = true, summary, "", true
	if r.writesAll() {
		r.setOutcome(outcome, cause, s.Name)
		return
	}
	required := r.any(func(other *service) bool { return !other.Written && other.requires(s.Name) })
	tolerated := r.record.Options.GetDetach() || r.any(func(other *service) bool { return !other.Written && other.dependsOn(s.Name) })
	if r.skipDependents(s) || s.Changed && (required || !tolerated) {
		r.stopFor(outcome, cause, s.Name)
		return
	}
	if s.Changed { // it outweighs the failure of an unchanged service
		r.record.Outcome = skep.StackDeploy_PENDING
	}
	r.setOutcome(outcome, cause, s.Name)
}

// skipDependents gives up on the unwritten services that require s. It reports whether the files change one.
func (r *Run) skipDependents(s *service) (changed bool) {
	for _, other := range r.services {
		switch {
		case other.Written || other.Failed || !other.requires(s.Name):
		case other.Changed:
			changed = true
		default:
			other.Failed, other.Text = true, "requires "+s.Name
			changed = r.skipDependents(other) || changed
		}
	}
	return changed
}

// giveUpOnUnchanged fails the services that are still waited for, none of which the deploy changes.
func (r *Run) giveUpOnUnchanged() {
	for _, s := range r.services {
		if s.watched() && !s.done() {
			cause := fmt.Sprintf("%s %s failed to %s: %s\nSee 'swarmctl service explain %[2]s'.",
				s.waiter.Kind, s.Name, s.waiter.Goal, s.progress.Text)
			s.Failed, s.Text = true, s.progress.Text
			r.setOutcome(skep.StackDeploy_FAILED, cause, s.Name)
		}
	}
	r.setOutcome(skep.StackDeploy_TIMED_OUT, "", "")
}

// yield leaves a service to the client that has changed it.
func (r *Run) yield(name string) {
	s, cause := r.byName[name], "service "+name+": "+ModifiedText
	switch {
	case r.undoes():
		if s != nil {
			s.Written, s.Id, s.predecessor = true, "", ""
		}
		r.record.Warnings = append(r.record.Warnings, staysChanged(name))
	case s != nil:
		r.fail(s, skep.StackDeploy_CONFLICT, cause, "was changed by another client")
	default: // it was to be pruned
		r.setOutcome(skep.StackDeploy_CONFLICT, cause, "")
	}
	delete(r.record.Unpruned, name)
	r.unsaved = true
}

func staysChanged(service string) string {
	return "service " + service + " stays as it is, because another client has changed it"
}

// refused handles a write that has failed for good.
func (r *Run) refused(options *skep.StackOptions, err error) {
	if pull, ok := errors.AsType[*PullError](err); ok {
		s := r.byName[pull.Service]
		s.Failed, s.Text, s.predecessor = true, "cannot get its image", ""
		r.stopFor(skep.StackDeploy_FAILED, pull.Error(), s.Name)
		return
	}
	outcome := skep.StackDeploy_REFUSED
	if model.KindOf(err) == model.Conflict {
		outcome = skep.StackDeploy_CONFLICT
	}
	if r.writesAll() && len(options.Services) == 1 {
		r.fail(r.byName[options.Services[0]], outcome, err.Error(), "could not be written")
		return
	}
	if r.record.Phase == skep.StackDeploy_PRUNING && !r.record.Options.GetDetach() {
		if outcome == skep.StackDeploy_CONFLICT && !r.undoes() { // it outweighs the failure of an unchanged service
			if failure, _, _ := strings.Cut(r.record.Cause, "\n"); failure != "" {
				r.record.Warnings = append(r.record.Warnings, failure)
			}
			r.record.Outcome = skep.StackDeploy_PENDING
		}
		r.setOutcome(outcome, err.Error(), "")
		r.conclude()
		return
	}
	r.Stop(outcome, err.Error())
}
