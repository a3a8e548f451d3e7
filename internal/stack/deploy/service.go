package deploy

import (
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/state"
	"skep/model"
)

// service is one service of a run. Rules ask for its [service.state], and only the methods in this file change the
// stored fields from which that is derived.
type service struct {
	*skep.DeployedService
	declared *skep.StackService
	// neverRuns is set for the jobs and one-shot services of a rollback, which are written but not run.
	neverRuns bool
	// deferred is the result of [Deferred].
	deferred bool
	guests   []*guest

	// obstacle is why the last attempt to write it had to wait, or nil.
	obstacle *obstacle
	// waits has the wait of each started task, whether or not it is written.
	waits []state.Wait
	// sparedStatus is its status while it is spared, or may be. It is nil if the service no longer exists.
	sparedStatus *skep.ServiceConvergence
	// watch is empty until it is written and has been observed.
	watch
}

// obstacle is what keeps a service from being written, although its dependencies are met.
type obstacle struct {
	// predecessor is a removed service that may still hold one of its volumes or ports. If it is "", a node is pulling its image.
	predecessor string
	metAt       time.Time
}

// watch is what a run has observed of a service since it last wrote it.
type watch struct {
	waiter *converge.Waiter
	// status is nil if the service no longer exists.
	status   *skep.ServiceConvergence
	progress converge.Progress
	// failure is set if its latest status, or that of awaitedGuest, is a failure.
	failure *converge.Failure
	// awaitedGuest is the status of a guest that has yet to converge after the service did, or nil.
	awaitedGuest *skep.ServiceConvergence
	handover     Handover
	// usesGrace is set while an old task uses a declared grace period.
	usesGrace bool
	// startingSince is when a task was first seen starting.
	startingSince time.Time
	// exitedUnreported is set once its node has found a container ended that the store still showed as running.
	exitedUnreported bool
	// stalledSince is when its present stall was first seen, or zero.
	stalledSince time.Time
}

// markWritten begins the wait for a service that was just written, for the first time or again.
func (s *service) markWritten(written *api.Service) {
	s.Written = true
	s.Id = written.Id
	s.WrittenAt = written.GetMeta().GetUpdatedAt()
	s.ExpectsRollback = converge.ExpectsRollback(written)
	s.ExitedEarly = false
	s.obstacle = nil
	s.waiter = nil
}

// noteUnreportedExit has the run watch s for a whole monitor period, because its update has ended without seeing the exit.
func (s *service) noteUnreportedExit() {
	if !s.exitedUnreported {
		s.exitedUnreported = true
		s.waiter = nil
	}
}

// block makes the next attempt to write s wait a moment.
func (s *service) block(predecessor string, now time.Time) {
	s.obstacle = &obstacle{predecessor: predecessor, metAt: now}
}

// skip ends the run's interest in s, without a failure.
func (s *service) skip() {
	s.Written = true
	s.Id = ""
	s.obstacle = nil
}

// stopDeferring makes s pending, if it was deferred.
func (s *service) stopDeferring() { s.deferred = false }

// excuseExit has s written again once the names of its dependencies resolve.
func (s *service) excuseExit() { s.ExitedEarly = true }

func (s *service) withdrawExcuse() { s.ExitedEarly = false }

// markFailed gives up on s. summary completes a sentence that begins with its name.
func (s *service) markFailed(summary string) {
	s.Failed = true
	s.Text = summary
	s.obstacle = nil
}

// startSparing has an undo leave s alone, although it was going to write it.
func (s *service) startSparing() {
	s.Spared = true
	s.MayBeSpared = false
	s.obstacle = nil
}

// spareForGood has an undo leave s alone whatever happens, because of the writes of some services.
func (s *service) spareForGood(writers []string) {
	s.startSparing()
	s.SpareReason = skep.DeployedService_UNSAVED_DATA
	s.SpareGroup = ""
	s.UnsavedWriters = writers
}

// stopSparing has an undo write s after all.
func (s *service) stopSparing() { s.Spared = false }

// markResumed notes that a service on probation has got its other try.
func (s *service) markResumed() { s.Resumed = true }

// scheduleRestart makes s pending again, so that an undo gives it new tasks.
func (s *service) scheduleRestart() {
	s.Written = false
	s.Id = ""
	s.Rerun = true
	s.Retried = true
	s.watch = watch{}
}

func (s *service) job() bool { return model.Job(s.declared.Spec) }

// runsOnce reports whether s is a job, or a one-shot service such as a migration.
func (s *service) runsOnce() bool { return s.job() || s.declared.AwaitedToComplete }

// anyTask reports whether a started task of s has a wait of some kind.
func (s *service) anyTask(is func(state.Wait) bool) bool { return slices.ContainsFunc(s.waits, is) }
