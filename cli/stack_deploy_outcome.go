package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"skep/api/skep"
)

// setOutcome records how the revision ended. The deployment's result does not depend on that.
func (d *stackDeployment) setOutcome(ctx context.Context, outcome skep.StackRevision_Outcome) {
	if d.revision == 0 {
		return
	}
	history, err := d.conn.stackHistory()
	if err == nil {
		request := &skep.FinishStackRevisionRequest{Stack: d.request.Name, Number: d.revision, Outcome: outcome}
		_, err = history.FinishRevision(ctx, request)
	}
	if err != nil {
		d.warn(fmt.Sprintf("the outcome of revision %d was not recorded: %s", d.revision, d.conn.errorText(err)))
	}
}

// finish records and reports the result of deploy.
func (d *stackDeployment) finish(ctx context.Context, err error) error {
	if err != nil {
		if status := ExitStatus(err); status != ExitTimeout && status != ExitInterrupted { // those continue
			d.setOutcome(ctx, skep.StackRevision_FAILED)
		}
		var left string
		if pending := d.names(func(s *stackService) bool { return s.written == nil && s.changes }); len(pending) > 0 {
			left = "Not deployed yet: " + strings.Join(pending, ", ") + ". "
		}
		if len(d.unpruned) > 0 {
			left += "Not removed yet: " + strings.Join(sortedKeys(d.unpruned), ", ") + ". "
		}
		if left == "" {
			return err
		}
		again := "the command"
		if d.request.rollback && d.request.restores != 0 {
			again = fmt.Sprintf("'swarmctl stack rollback --to %d %s'", d.request.restores, d.request.Name)
		}
		return exitf(ExitStatus(err), "%s\n%sRun %s again to resume.", d.conn.errorText(err), left, again)
	}
	var notes []objectNote
	for _, s := range d.services {
		if s.status.GetState() == skep.ServiceConvergence_CONVERGED && s.status.Reason != "" {
			notes = append(notes, objectNote{"service", s.name, s.status.Reason})
		}
	}
	d.warn(noteLines(groupNotes(notes))...)
	if d.flags.detach {
		return nil
	}
	d.setOutcome(ctx, skep.StackRevision_SUCCEEDED)
	if d.request.rollback {
		d.say("Stack %s is back at %s", d.request.Name, d.request.rollbackTarget())
	} else {
		d.say("Stack %s has converged%s", d.request.Name, d.request.tagCaveat())
	}
	return nil
}

// outcome returns the error of a deployment whose wait ended with err, which may be nil. Once a
// service has failed, that is the outcome, even if the wait for the others timed out.
func (d *stackDeployment) outcome(ctx context.Context, err error) error {
	failure, stopped := errors.AsType[*serviceFailure](err)
	if !stopped {
		if d.failure == nil || err != nil && ExitStatus(err) != ExitTimeout {
			return err
		}
		failure = d.failure
	}
	explained := d.explainFailure(ctx, failure.service.written, failure.service.status, failure.error)
	text := d.conn.errorText(explained)
	others := step{text: "Other services:"}
	for _, s := range d.services {
		// A service that has merely not started yet says nothing about a failure that stopped the deployment.
		troubled := s.failed || s.status.GetReason() != "" || !stopped
		if p := d.partOf(s); s != failure.service && s.written != nil && !p.finished && troubled {
			others.parts = append(others.parts, p)
		}
	}
	if len(others.parts) > 0 {
		text += "\n" + others.String()
	}
	return exitf(ExitStatus(explained), "%s", text)
}
