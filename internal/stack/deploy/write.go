package deploy

import (
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// nextWrite returns the write that is due, or nil.
func (r *Run) nextWrite() *skep.StackOptions {
	if Decided(r.record) || r.undoWaitsForWork() {
		return nil
	}
	if r.record.Phase == skep.StackDeploy_PRUNING {
		write := r.pruning()
		// After a failure, a rollback may need the old secrets and configs. An unattended update replaces none.
		write.Collect = !r.hasOutcome() && !r.options.Unattended
		return write
	}
	if r.prunesBeforeCheck() || r.prunesBeforeRestart() {
		return r.pruning()
	}
	if s := r.nextToResume(); s != nil {
		return r.writing([]*service{s})
	}
	ready := r.ready()
	if len(ready) == 0 {
		return nil
	}
	if r.writesAll() {
		ready = ready[:1] // so that a refusal concerns only this service
	}
	return r.writing(ready)
}

// pruning returns the options that only remove the services which the files lack.
func (r *Run) pruning() *skep.StackOptions {
	write := r.writing(nil)
	write.PruneRest = true
	return write
}

// writing returns the options that write the given services, and that detect another client's changes.
func (r *Run) writing(selected []*service) *skep.StackOptions {
	write := proto.CloneOf(r.options)
	write.PruneListed = true
	write.Revisions = map[string]string{}
	maps.Copy(write.Revisions, r.record.Unpruned)
	for _, s := range selected {
		write.Services = append(write.Services, s.Name)
		if s.NeedsRoom {
			write.PruneRest = true
		}
		if s.Rerun || s.state() == stateExitedEarly {
			write.Reruns = append(write.Reruns, s.Name)
		}
	}
	for _, s := range r.services {
		if !s.state().watched() && !slices.Contains(selected, s) {
			continue
		}
		write.Revisions[s.Name] = s.Revision
		if r.mayYield(s, selected) {
			write.Yielding = append(write.Yielding, s.Name)
		}
	}
	return write
}

// mayYield reports whether the write of the selected services goes ahead even if another client has changed s.
func (r *Run) mayYield(s *service, selected []*service) bool {
	if r.writesAll() {
		return true
	}
	if s.Changed {
		return false
	}
	// Another client's version of a dependency must not let a change go ahead.
	return !slices.ContainsFunc(selected, func(other *service) bool { return other.Changed && other.requires(s.Name) })
}

// recordWrites adds to the record what a write has done, even if that has then failed. response may be nil.
func (r *Run) recordWrites(response *skep.ApplyStackResponse) {
	for _, c := range response.GetChanges() {
		if s := r.byName[c.Name]; s != nil && c.Kind == store.KindService.String() {
			s.Revision = c.Revision
		}
		if c.Action == skep.StackChange_REMOVE {
			delete(r.record.Unpruned, c.Name)
		}
		if c.Action != skep.StackChange_NONE {
			r.record.Changes = append(r.record.Changes, &skep.StackChange{Kind: c.Kind, Name: c.Name, Action: c.Action, Version: c.Version})
		}
	}
	for _, written := range response.GetServices() {
		if s := r.byName[store.NameOf(written)]; s != nil && !s.neverRuns {
			s.markWritten(written)
		}
	}
}

// writeSucceeded deals with the selected services that a write has left out, and ends the pruning.
func (r *Run) writeSucceeded(write *skep.StackOptions, applied Applied, now time.Time) {
	for _, name := range applied.Response.GetModified() {
		r.yield(name)
	}
	for _, name := range write.Services {
		s, predecessor := r.byName[name], applied.Response.GetWaiting()[name]
		switch {
		case len(applied.UnsavedWriters) > 0:
			r.keepForData(s, applied.UnsavedWriters)
		case s.spared():
			s.markResumed()
		case s.state() == stateExitedEarly: // it was not restarted, so its status decides
			s.withdrawExcuse()
		case predecessor != "", slices.Contains(applied.Pulling, name):
			s.block(predecessor, now)
		case s.state().unwritten(): // it does not run, like a one-shot service that has completed before
			s.skip()
		}
	}
	if r.record.Phase == skep.StackDeploy_PRUNING {
		r.finishPruning()
	} else if len(write.Services) == 0 {
		r.record.PrunedAt = timestamppb.New(r.now)
	}
}

// yield leaves a service to the client that has changed it.
func (r *Run) yield(name string) {
	s, cause := r.byName[name], otherCause("service "+name+": "+ModifiedText)
	wasToBePruned := s == nil
	switch {
	case r.isUndo():
		if !wasToBePruned {
			s.skip()
		}
		r.record.Warnings = append(r.record.Warnings, staysChanged(name))
	case wasToBePruned:
		r.noteOutcome(sideFailure, result{outcome: skep.StackDeploy_CONFLICT, cause: cause})
	default:
		r.fail(s, skep.StackDeploy_CONFLICT, cause, "was changed by another command")
	}
	delete(r.record.Unpruned, name)
}

func staysChanged(service string) string {
	return "service " + service + " stays as it is, because another command has changed it"
}

// writeRefused handles a write that has failed for good.
func (r *Run) writeRefused(write *skep.StackOptions, err error) {
	if pull, ok := errors.AsType[*PullError](err); ok {
		r.byName[pull.Service].markFailed("cannot get its image")
		cause := newCause(skep.DeployCause_PULL_FAILED, pull.Service, pull.Error())
		r.stop(cannotContinue, result{outcome: skep.StackDeploy_FAILED, cause: cause, service: pull.Service})
		return
	}
	refusal := result{outcome: skep.StackDeploy_REFUSED, cause: otherCause(err.Error())}
	if model.KindOf(err) == model.Conflict {
		refusal.outcome = skep.StackDeploy_CONFLICT
	}
	isLastWrite := r.record.Phase == skep.StackDeploy_PRUNING && !r.record.Options.GetDetach()
	switch {
	case len(write.Services) == 1 && r.byName[write.Services[0]].spared(): // it gets no other try
		r.revertBlamed(r.byName[write.Services[0]])
	case r.writesAll() && len(write.Services) == 1:
		r.fail(r.byName[write.Services[0]], refusal.outcome, refusal.cause, "could not be written")
	case r.writesAll() && r.anyIn(serviceState.unwritten): // it has tried to prune early, and goes on without that
		r.record.PrunedAt = timestamppb.New(r.now)
		r.noteOutcome(sideFailure, refusal)
	case !isLastWrite:
		r.stop(cannotContinue, refusal)
	case refusal.outcome == skep.StackDeploy_CONFLICT:
		r.warnOfReplacedOutcome(lateConflict)
		r.stop(lateConflict, refusal)
	default:
		r.stop(sideFailure, refusal)
	}
}

// warnOfReplacedOutcome keeps the cause of an earlier failure as a warning, if an event is about to replace it.
func (r *Run) warnOfReplacedOutcome(e event) {
	failure := Headline(r.record)
	if failure != "" && r.outranksEarlier(e) {
		r.record.Warnings = append(r.record.Warnings, failure)
	}
}
