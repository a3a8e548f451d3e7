package deploy

import "skep/api/skep"

// This file has all transitions between the phases of a run:
//
//	WRITING → PRUNING → ENDED   the usual way, also of an undo
//	WRITING → UNDOING → ENDED   an atomic deploy has failed; its undo is a run of its own
//	WRITING → ENDED             a deploy has stopped, and is not undone
//	PRUNING → WRITING           a detached deploy has pruned early, and now waits like any other

// becomePruning ends the writing. The run can no longer be undone.
func (r *Run) becomePruning() { r.record.Phase = skep.StackDeploy_PRUNING }

// becomeWriting returns a detached deploy to its services.
func (r *Run) becomeWriting() {
	r.record.Options.Detach = false
	r.record.Phase = skep.StackDeploy_WRITING
}

// becomeUndoing asks the caller to start the undo, and to report on it with [Run.Undoing] and [Run.Undone].
func (r *Run) becomeUndoing() { r.record.Phase = skep.StackDeploy_UNDOING }

func (r *Run) becomeEnded() {
	r.noteSpared()
	r.record.Phase = skep.StackDeploy_ENDED
}

// finishPruning follows the write of that phase.
func (r *Run) finishPruning() {
	if r.record.Options.GetDetach() {
		r.becomeWriting()
		return
	}
	r.stop(everythingDone, result{outcome: skep.StackDeploy_SUCCEEDED})
}

// stop notes a last result, and concludes the run.
func (r *Run) stop(e event, res result) {
	r.noteOutcome(e, res)
	r.conclude()
}

// stopWithoutUndo ends a deploy that has failed, even if it is atomic.
func (r *Run) stopWithoutUndo(e event, res result) {
	r.noteOutcome(e, res)
	r.describe(r.record)
	r.becomeEnded()
}

// conclude makes the outcome final, and has an atomic deploy undone. While that would interrupt work on data, it only
// notes the work, and each step calls it again. If the timeout expires first, the deploy ends without an undo.
func (r *Run) conclude() {
	atWork := r.workToRespect()
	if r.undoable() && len(atWork) > 0 && !r.expired() {
		r.record.AtWork = atWork
		return
	}
	r.describe(r.record)
	r.record.AtWork = atWork
	if r.undoable() && len(atWork) == 0 {
		r.becomeUndoing()
	} else {
		r.becomeEnded()
	}
}

// undoWaitsForWork reports whether the run has failed, and writes nothing more, but could not conclude yet.
func (r *Run) undoWaitsForWork() bool { return len(r.record.AtWork) > 0 && !Decided(r.record) }

// undoable reports whether a failure would be undone.
func (r *Run) undoable() bool {
	return r.record.Options.GetAtomic() && r.record.Phase == skep.StackDeploy_WRITING && !r.isUndo()
}

// Abandon ends the stored record of a run that will never be resumed, and says why.
func Abandon(d *skep.StackDeploy, cause string) {
	if Decided(d) {
		d.Warnings = append(d.Warnings, cause)
	} else {
		result{outcome: skep.StackDeploy_CANCELLED, cause: otherCause(cause)}.storeIn(d)
	}
	d.Phase = skep.StackDeploy_ENDED
}
