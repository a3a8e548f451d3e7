package stackcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/servicecmd"
	"skep/internal/stack/deploy"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
	"skep/internal/sys/escape"
)

// follow watches a deploy and its undo, and returns the command's result. With detach, it returns once every
// service is written.
func (w *deployWatch) follow(ctx context.Context, id string, detach bool) error {
	detached := func(d *skep.StackDeploy) bool {
		return detach && !d.Options.GetDetach() && !d.Options.GetAtomic() && len(deploy.Unwritten(d)) == 0
	}
	d, err := w.watch(ctx, id, func(d *skep.StackDeploy) bool { return concluded(d) || detached(d) })
	switch {
	case err != nil:
		return w.unfinished(d, err)
	case d.Outcome == skep.StackDeploy_SUCCEEDED || detached(d):
		return w.succeeded(ctx, d, detach)
	case d.UndoId == "":
		return w.failed(ctx, d)
	}
	w.Warn(d.Warnings...)
	failure := deploy.Failure(d)
	details := servicecmd.DeployFailureDetails(ctx, w.App, d) // the undo may remove the tasks
	undo, err := w.watch(ctx, d.UndoId, concluded)
	if err != nil {
		return command.Exitf(command.ExitStatus(err), "%s\n%s", w.causeOf(d, failure.Text, details), w.Conn.ErrorText(w.unfinished(undo, err)))
	}
	status := statusOf(d)
	if undo.Outcome == skep.StackDeploy_SUPERSEDED {
		status = command.ExitConflict
	}
	var removal string
	if hasRemoved(undo, d.FailedService) {
		failure = deploy.FailureAfterRemoval(d)
		removal = "\nThe rollback has removed the new service " + d.FailedService + ", with its tasks and logs."
	}
	text := w.causeOf(d, failure.Text, details) + "\n" + strings.TrimSpace(w.resultOfUndo(ctx, undo)+removal+"\n"+failure.Next)
	if onData, applies := w.adviseAfter(ctx, undo); applies {
		text = onData.endFailure(text)
	}
	return command.Exitf(status, "%s", text)
}

// adviseAfter returns the advice for a run whose services have failed or hung, if that may be due to migrated data.
func (w *deployWatch) adviseAfter(ctx context.Context, d *skep.StackDeploy) (_ newerDataAdvice, applies bool) {
	failed := d.Outcome == skep.StackDeploy_FAILED || d.Outcome == skep.StackDeploy_TIMED_OUT
	if !failed || d.Operation == skep.StackDeploy_STOP || len(d.AtWork) > 0 {
		return newerDataAdvice{}, false
	}
	return adviseOnNewerData(ctx, w.App, w.stack)
}

func hasRemoved(d *skep.StackDeploy, service string) bool {
	return slices.ContainsFunc(d.Changes, func(c *skep.StackChange) bool {
		return c.Action == skep.StackChange_REMOVE && c.Kind == "service" && c.Name == service
	})
}

// concluded reports whether nothing follows in d but its undo.
func concluded(d *skep.StackDeploy) bool { return d.Phase == skep.StackDeploy_ENDED || d.UndoId != "" }

func statusOf(d *skep.StackDeploy) int {
	switch outcome := d.Outcome; {
	case outcome == skep.StackDeploy_CONFLICT, outcome == skep.StackDeploy_SUPERSEDED:
		return command.ExitConflict
	case outcome == skep.StackDeploy_REMOVED:
		return command.ExitNotFound
	case d.Options.GetAtomic():
	case outcome == skep.StackDeploy_TIMED_OUT && !d.Options.GetUp():
		return command.ExitTimeout
	case outcome == skep.StackDeploy_REFUSED:
		return command.ExitError
	}
	return command.ExitFailed
}

func (w *deployWatch) succeeded(ctx context.Context, d *skep.StackDeploy, detach bool) error {
	w.warnOf(ctx, d)
	if detach {
		return nil
	}
	checked := w.reportSites(ctx, d)
	switch _, done := operationWords(d.Operation); {
	case done != "" && len(w.selected) > 0:
		for _, name := range w.selected {
			w.say("Service %s has %s", name, done)
		}
	case done != "":
		w.say("Stack %s has %s", w.stack, done)
	case d.Rollback:
		w.say("Stack %s is back at %s%s", w.stack, deployclient.RestoredState(d.Restores), butClause(w.omissions))
	case w.everyday:
		w.summarize(d)
	default:
		w.say("Stack %s has converged%s", w.stack, butClause(w.omissions))
	}
	if !d.Options.GetUp() {
		return nil
	}
	w.printSites(ctx, d, checked)
	if w.local != nil {
		return errBrokenSite(d, checked)
	}
	return nil
}

// summarize says what a project command has deployed.
func (w *deployWatch) summarize(d *skep.StackDeploy) {
	took := time.Since(w.commandBegan).Round(time.Second)
	switch {
	case d.Revision != 0:
		w.say("Deployed revision %d in %s%s.", d.Revision, took, butClause(w.omissions))
	case len(d.Changes) > 0:
		w.say("Deployed in %s%s.", took, butClause(w.omissions))
	case w.omissions != "":
		w.say("Stack %s may be out of date: %s.", w.stack, w.omissions)
		w.say("Nothing to change otherwise; checked in %s.", took)
	default:
		w.say("Nothing to change; checked in %s.", took)
	}
	if w.backedUp && d.Revision != 0 {
		w.sayWayBack()
	}
}

func (w *deployWatch) warnOf(ctx context.Context, d *skep.StackDeploy) {
	var notes []remark.Remark
	for _, s := range d.Services {
		if s.Finished && s.Reason != "" && !deploy.HasExited(s) {
			notes = append(notes, remark.AboutService(remark.Convergence, s.Name, s.Reason))
		}
	}
	w.Warn(slices.Concat(d.Warnings, output.NoteLines(output.GroupNotes(notes)))...)
	output.PrintNotes(w.Err, w.exitNotes(ctx, d))
	for _, note := range d.Notes {
		fmt.Fprintln(w.Err, "Note:", escape.Line(note))
	}
}

// failed returns the error of a deploy that has no undo.
func (w *deployWatch) failed(ctx context.Context, d *skep.StackDeploy) error {
	w.Warn(d.Warnings...)
	failure := deploy.Failure(d)
	lines := []string{w.causeOf(d, failure.Text, servicecmd.DeployFailureDetails(ctx, w.App, d))}
	hasBrokenSite := slices.ContainsFunc(d.CheckedSites, func(st *skep.CheckedSite) bool { return st.Result == skep.CheckedSite_BROKEN })
	switch {
	case d.Outcome == skep.StackDeploy_SUPERSEDED:
		return command.Exitf(command.ExitConflict, "%s\nFor its outcome, run 'swarmctl stack wait %s'.", lines[0], w.stack)
	case len(d.AtWork) > 0:
		lines = append(lines, fmt.Sprintf("Still at work on data: %s. Nothing was undone, because an interruption could damage that data.\n"+
			"To wait for the work, run the same deploy again with '%s 1h'. To watch it, run 'swarmctl service logs --follow %s'.",
			strings.Join(d.AtWork, ", "), w.timeoutFlagName(), d.AtWork[0]))
	case d.Options.GetAtomic() && d.Outcome == skep.StackDeploy_FAILED && !failedService(d).GetChanged():
		lines = append(lines, "The deploy did not change "+d.FailedService+", so nothing was undone.")
	case d.Options.GetAtomic() && hasBrokenSite && len(d.Sites) == 0:
		lines = append(lines, "The site did not work before this deploy either, so nothing was undone.")
	case d.Outcome == skep.StackDeploy_TIMED_OUT && !d.Options.GetAtomic():
		lines = append(lines, "The operation continues, see 'swarmctl stack ps "+w.stack+"'.")
	}
	lines[0] += servicecmd.DeployLiveFilesAdvice(ctx, w.App, d)
	if d.Options.GetUp() && !d.Options.Atomic && !d.Rollback && statusOf(d) == command.ExitFailed {
		lines = append(lines, "There is no working revision of "+w.stack+" to return to, so its services stay for you to examine.")
	}
	lines = append(lines, failure.Next, w.remainder(d))
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	if onData, applies := w.adviseAfter(ctx, d); applies {
		return command.Exitf(statusOf(d), "%s", onData.endFailure(strings.Join(lines, "\n")))
	}
	if (statusOf(d) == command.ExitFailed || len(d.AtWork) > 0) && d.Operation == skep.StackDeploy_DEPLOY {
		lines = append(lines, w.wayBack(ctx, d)...)
	}
	return command.Exitf(statusOf(d), "%s", strings.Join(lines, "\n"))
}

func failedService(d *skep.StackDeploy) *skep.DeployedService {
	if i := slices.IndexFunc(d.Services, func(s *skep.DeployedService) bool { return s.Name == d.FailedService }); i >= 0 {
		return d.Services[i]
	}
	return nil
}

// causeOf says why a deploy did not succeed. details has the errors and the output of its tasks.
func (w *deployWatch) causeOf(d *skep.StackDeploy, failure, details string) string {
	switch d.Outcome {
	case skep.StackDeploy_TIMED_OUT:
		return fmt.Sprintf("timed out after %s waiting for stack %s to converge: %s%s",
			d.Options.GetTimeout().AsDuration(), w.stack, progressOf(d), details)
	case skep.StackDeploy_CANCELLED:
		return "the deploy was stopped: " + failure
	}
	return failure + details + otherServices(d)
}

// otherServices returns the lines on the troubled services that the cause of a failure is not about, or "".
func otherServices(d *skep.StackDeploy) string {
	culprit := failedService(d)
	if culprit == nil {
		return ""
	}
	others, subject := output.Step{Text: "Other services:"}, deploy.Failure(d).Subject
	for _, s := range d.Services {
		// The owner of a network is the culprit if a guest fails, but the cause is about the guest.
		isCause := s == culprit || subject == remark.Service(s.Name)
		// A service that has merely not started yet says nothing about a failure that stopped the deploy.
		troubled := s.Failed || s.Reason != "" || !culprit.Changed
		if !isCause && s.Id != "" && !s.Finished && troubled {
			others.Parts = append(others.Parts, partOf(s))
		}
	}
	if len(others.Parts) == 0 {
		return ""
	}
	return "\n" + others.String()
}

// remainder lists what a deploy has left to do, or is "".
func (w *deployWatch) remainder(d *skep.StackDeploy) string {
	if _, done := operationWords(d.Operation); done != "" && len(deploy.Unwritten(d)) > 0 {
		return "Not " + done + ": " + strings.Join(deploy.Unwritten(d), ", ") + "."
	}
	var left string
	if unwritten := deploy.Unwritten(d); len(unwritten) > 0 {
		left = "Not deployed yet: " + strings.Join(unwritten, ", ") + ". "
	}
	if len(d.Unpruned) > 0 {
		left += "Not removed yet: " + strings.Join(output.SortedKeys(d.Unpruned), ", ") + ". "
	}
	switch {
	case left == "":
		return ""
	case d.Rollback && d.Restores != 0:
		return fmt.Sprintf("%sRun 'swarmctl stack rollback --to %d %s' again to resume.", left, d.Restores, w.stack)
	case w.ownTimeout:
		return left + "Deploy again to resume."
	}
	return left + "Run the command again to resume."
}

// wayBack returns the commands that bring back what a failed deploy has changed.
func (w *deployWatch) wayBack(ctx context.Context, d *skep.StackDeploy) []string {
	var withSecret []string
	otherChanges := false
	for _, s := range d.Services {
		if s.Written && s.NewSecret && !s.RolledBack && (s.Failed || !s.Finished) {
			withSecret = append(withSecret, s.Name)
		}
		otherChanges = otherChanges || s.Written && s.Changed && !s.NewSecret
	}
	var lines []string
	for _, name := range withSecret {
		lines = append(lines, fmt.Sprintf("To bring %s back with its previous secret, run 'swarmctl service rollback %[1]s'.", name))
	}
	// A rollback would take back the changes, and leave a service that the deploy did not write as it is.
	culprit := failedService(d)
	unrelated := culprit != nil && !culprit.Changed && culprit.Action == skep.StackChange_NONE && d.Options.GetAtomic()
	if d.Rollback || unrelated || len(withSecret) > 0 && !otherChanges || len(d.Changes) == 0 && d.Revision == 0 {
		return lines
	}
	// Only the leader knows whether there is a revision to go back to.
	if _, err := stackClient(w.App).LoadRevision(ctx, &skep.ReadStackRevisionRequest{Stack: w.stack}); err == nil {
		commandLine := "swarmctl stack rollback " + w.stack
		if w.everyday && command.IsProjectHere(w.stack) {
			commandLine = "swarmctl rollback"
		}
		lines = append(lines, "To go back to the last revision that succeeded, run '"+commandLine+"'.")
	}
	return lines
}

func (w *deployWatch) resultOfUndo(ctx context.Context, undo *skep.StackDeploy) string {
	w.warnOf(ctx, undo)
	if result, applies := w.resultWithKeptImage(ctx, undo); applies {
		return result
	}
	target := deployclient.RestoredState(undo.Restores)
	if spared := deploy.Spared(undo); len(spared) > 0 {
		target += " (except for " + strings.Join(spared, " and ") + ")"
	}
	switch undo.Outcome {
	case skep.StackDeploy_SUCCEEDED:
		if len(undo.Warnings) > 0 {
			target += ", except for what other clients have changed"
		}
		result := fmt.Sprintf("Stack %s was rolled back to %s. Volumes and the data in them stay as they are.", w.stack, target)
		inNotes := func(st *skep.CheckedSite) bool { return st.Result == skep.CheckedSite_NOT_CHECKED }
		return strings.Join(append([]string{result}, siteLines(slices.DeleteFunc(undo.CheckedSites, inNotes))...), "\n")
	case skep.StackDeploy_SUPERSEDED:
		return fmt.Sprintf("Stack %s was being rolled back to %s, and %s.", w.stack, target, undo.Cause)
	}
	cause := w.causeOf(undo, undo.Cause, servicecmd.DeployFailureDetails(ctx, w.App, undo))
	return fmt.Sprintf("The rollback to %s failed too: %s%s", target, cause, servicecmd.DeployLiveFilesAdvice(ctx, w.App, undo))
}

// resultWithKeptImage describes an undo that has changed nothing, or has failed, because it had to keep a new image.
func (w *deployWatch) resultWithKeptImage(ctx context.Context, undo *skep.StackDeploy) (_ string, applies bool) {
	result := "Stack " + w.stack + " was not rolled back"
	if len(undo.Changes) > 0 {
		result = "Stack " + w.stack + " was only partly rolled back to " + deployclient.RestoredState(undo.Restores)
	}
	if undo.Outcome == skep.StackDeploy_FAILED && deploy.KeptForData(failedService(undo)) {
		return result + ": " + w.causeOf(undo, undo.Cause, servicecmd.DeployFailureDetails(ctx, w.App, undo)) + servicecmd.DeployLiveFilesAdvice(ctx, w.App, undo), true
	}
	changedNothing := undo.Outcome == skep.StackDeploy_SUCCEEDED && len(undo.Changes) == 0
	if changedNothing && slices.ContainsFunc(undo.Services, deploy.KeptForData) {
		return result + ": the new version of " + strings.Join(deploy.Spared(undo), " and ") + " stays.", true
	}
	return "", false
}

// unfinished returns the error of a watch that ended before its deploy. d may be nil.
func (w *deployWatch) unfinished(d *skep.StackDeploy, err error) error {
	switch {
	case w.local == nil && command.ExitStatus(err) == command.ExitInterrupted:
		return w.interrupted("interrupted; the leader goes on with the deploy")
	case w.local != nil && d != nil && w.remainder(d) != "":
		return command.Exitf(command.ExitStatus(err), "%s\n%s", w.Conn.ErrorText(err), w.remainder(d))
	}
	return err
}

func (w *deployWatch) interrupted(text string) error {
	return command.Exitf(command.ExitInterrupted,
		"%s\nTo follow it, run 'swarmctl stack wait %s'. To stop it, run 'swarmctl stack cancel %[2]s'.", text, w.stack)
}
