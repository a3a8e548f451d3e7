package deploy

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/workload/converge"
)

const (
	// stallGrace is how long a run that has a failed service waits for stalled ones. A task can be
	// pending for a moment until another has released its resources.
	stallGrace = 2 * time.Second
	// handoverInterval is the time between attempts to write a service whose predecessor is stopping.
	handoverInterval = 500 * time.Millisecond
)

// observe updates the progress of the written services, and acts on their failures.
func (r *Run) observe(now time.Time, statuses map[string]*skep.ServiceConvergence) {
	if r.record.Phase != skep.StackDeploy_WRITING {
		return
	}
	failures, delayed := map[*service]*converge.Failure{}, false
	for _, s := range r.services {
		s.failing = false
		if !s.watched() {
			continue
		}
		if s.waiter == nil {
			s.waiter = converge.NewWaiter(s.declared.Spec, s.ExpectsRollback, s.stablePeriod(r.record.Options))
			s.waiter.GoesBack = r.record.Rollback
		}
		s.status = statuses[s.Id]
		s.progress, failures[s] = s.waiter.Step(now, s.status)
		s.observeName(now)
		failures[s] = cmp.Or(failures[s], r.observeClients(s, now, statuses))
		s.failing = failures[s] != nil
		delayed = delayed || s.progress.Delayed || s.awaitsProxy() || s.waits(onlyForAnyPort)
	}
	for _, s := range r.services {
		excused := r.excuse(s, failures[s])
		if s.failing && !excused && !Decided(r.record) && !r.postponeFailure(s, now) {
			r.serviceFailed(s, failures[s])
		}
	}
	if delayed && r.record.Options.GetExemptStopDelays() && !r.observedAt.IsZero() {
		r.record.Deadline = timestamppb.New(r.record.Deadline.AsTime().Add(now.Sub(r.observedAt)))
	}
	r.observedAt = now
	switch {
	case !r.stalled(now):
		r.stalledSince = time.Time{}
	case r.stalledSince.IsZero():
		r.stalledSince = now
	}
}

// next returns the write that is due, or nil. It also moves the run to its next phase.
func (r *Run) next(now time.Time) *skep.StackOptions {
	r.awaitsSites = false
	if len(r.record.AtWork) > 0 && !Decided(r.record) {
		r.conclude()
		return nil
	}
	if r.record.Phase == skep.StackDeploy_WRITING {
		if r.writesAll() {
			r.revertOwners(now)
			r.judgeAll(now)
		} else {
			r.judge(now)
		}
	}
	switch ready := r.ready(now); {
	case r.record.Phase == skep.StackDeploy_PRUNING:
		options := r.writing(nil)
		options.PruneRest, options.Collect = true, r.record.Outcome == skep.StackDeploy_PENDING
		return options
	case r.prunesBeforeCheck():
		options := r.writing(nil)
		options.PruneRest = true
		return options
	case Decided(r.record), len(ready) == 0:
		return nil
	case r.writesAll():
		return r.writing(ready[:1]) // so that a refusal concerns only this service
	default:
		return r.writing(ready)
	}
}

// judgeAll ends the writing of a run that never leaves a service unwritten.
func (r *Run) judgeAll(now time.Time) {
	failed := r.record.Outcome != skep.StackDeploy_PENDING
	finished := !r.any(func(s *service) bool { return !s.done() })
	switch {
	case r.any(func(s *service) bool { return !s.Written && !s.done() }):
	case finished && (!failed || r.any((*service).GetSpared)):
		r.finishWriting()
	case finished, failed && r.stuck(now):
		r.enter(skep.StackDeploy_PRUNING)
	case r.expired(now):
		r.setOutcome(skep.StackDeploy_TIMED_OUT, "", "")
		r.enter(skep.StackDeploy_PRUNING)
	}
}

func (r *Run) undoes() bool { return r.record.Undoes != "" }

// writesAll reports whether the run writes every service, even after a failure or its timeout.
func (r *Run) writesAll() bool { return r.undoes() || r.record.Operation != skep.StackDeploy_DEPLOY }

func (r *Run) any(is func(*service) bool) bool { return slices.ContainsFunc(r.services, is) }

func (r *Run) expired(now time.Time) bool { return !now.Before(r.record.Deadline.AsTime()) }

// stalled reports whether no service can make progress until something changes in the swarm.
func (r *Run) stalled(now time.Time) bool {
	progressing := func(s *service) bool { return s.predecessor != "" || s.watched() && !s.settled() && !s.stalled() }
	return len(r.ready(now)) == 0 && !r.any(progressing)
}

// stuck reports whether the run has been stalled for stallGrace.
func (r *Run) stuck(now time.Time) bool {
	return !r.stalledSince.IsZero() && now.Sub(r.stalledSince) >= stallGrace
}

// ready returns the services that can be written now.
func (r *Run) ready(now time.Time) []*service {
	var ready []*service
	for _, s := range r.services {
		// A clock that was set back must not delay the next attempt.
		due := now.Sub(s.lastAttempt).Abs() >= handoverInterval
		unwritten := !s.Written && !s.Spared
		ignoresOrder := r.writesAll() && r.expired(now)
		first := unwritten && (ignoresOrder || r.unmet(s) == nil)
		again := s.ExitedEarly && r.unresolved(s) == nil
		if !s.Failed && due && (first || again) {
			ready = append(ready, s)
		}
	}
	return ready
}

// unmet returns a dependency that s still waits for, or nil.
func (r *Run) unmet(s *service) *skep.StackDependency {
	for _, dependency := range s.declared.DependsOn {
		switch other := r.byName[dependency.Service]; {
		case s.unwatched, other == nil, other.unwatched, other.Failed, other.Spared, other.Written && other.Id == "":
		case r.writesAll() && other.stalled():
		case other.Written && s.startsAfter(dependency):
		case !other.meets(dependency.Condition):
			return dependency
		}
	}
	return nil
}

// writing returns the options that write the given services, and that detect another client's changes.
func (r *Run) writing(selected []*service) *skep.StackOptions {
	options := proto.CloneOf(r.options)
	options.Revisions, options.PruneListed = map[string]string{}, true
	for name, revision := range r.record.Unpruned {
		options.Revisions[name] = revision
	}
	for _, s := range selected {
		options.Services, options.PruneRest = append(options.Services, s.Name), options.PruneRest || s.NeedsRoom
		if s.Rerun || s.ExitedEarly {
			options.Reruns = append(options.Reruns, s.Name)
		}
	}
	for _, s := range r.services {
		if !s.watched() && !slices.Contains(selected, s) {
			continue
		}
		options.Revisions[s.Name] = s.Revision
		// Another client's version of a dependency must not let a change go ahead.
		precedesChange := slices.ContainsFunc(selected, func(other *service) bool { return other.Changed && other.requires(s.Name) })
		if !s.Changed && !precedesChange || r.writesAll() {
			options.Yielding = append(options.Yielding, s.Name)
		}
	}
	return options
}
