package deploy

import (
	"slices"

	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
)

// Package readiness decides whether a task is starting or at work. This file keeps an undo from harming its data.

// observeWaits takes the waits of the stack's started tasks, by service name.
func (s *service) observeWaits(waits map[string][]state.Wait) {
	s.waits = waits[s.Name]
	for _, g := range s.guests {
		g.atWork = slices.ContainsFunc(waits[g.name], isAtWork)
	}
}

func isAtWork(w state.Wait) bool { return w.AtWork }

// busy reports whether s has a busy new task with data, such as the application behind a web server.
func (s *service) busy() bool { return s.anyTask(func(w state.Wait) bool { return w.Busy }) }

// deservesPatience is false for a service that has crashed, or has exceeded a limit that the user wrote. Its work would
// otherwise keep a broken version in place.
func (s *service) deservesPatience() bool { return s.state() != stateFailed && s.failure == nil }

// runsNewMigration reports whether this deploy has added s, others wait for it to complete, and it is running. An undo
// would remove it, and so stop it halfway. A migration that existed before finishes its run during an undo.
func (s *service) runsNewMigration() bool {
	if s.Action != skep.StackChange_CREATE || !s.declared.AwaitedToComplete {
		return false
	}
	return s.status.GetRunning()+s.status.GetStarting() > 0
}

// atWork returns the services and guests that have a task at work on data.
func (r *Run) atWork() (names []string) {
	for _, s := range r.services {
		works := s.anyTask(isAtWork) || s.runsNewMigration()
		if works && s.deservesPatience() {
			names = append(names, s.Name)
		}
		for _, g := range s.guests {
			if r.byName[g.name] != nil {
				continue // it counts as a service
			}
			if g.atWork && !g.failing {
				names = append(names, g.name)
			}
		}
	}
	return names
}

// workToRespect returns the work that holds back the undo of a failed run, or that the result of a timeout names.
func (r *Run) workToRespect() []string {
	switch r.record.Outcome {
	case skep.StackDeploy_CANCELLED, skep.StackDeploy_SUPERSEDED:
		return nil // the user does not want to wait
	case skep.StackDeploy_TIMED_OUT:
		return r.atWork()
	default:
		if !r.undoable() {
			return nil
		}
		return r.atWork()
	}
}

// vulnerableToUndo returns a service whose work on data the undo for a failing service could interrupt, or nil. Unlike
// atWork, it includes the tasks that are too young to have been seen at work.
func (r *Run) vulnerableToUndo(failing *service) *service {
	for _, other := range r.services {
		mayWork := func(w state.Wait) bool { return r.mayBeAtWork(w, failing.dependsOn(other.Name)) }
		if other.deservesPatience() && other.anyTask(mayWork) {
			return other
		}
	}
	return nil
}

// mayBeAtWork judges one task. isDependency is set if the failing service depends on it.
func (r *Run) mayBeAtWork(w state.Wait, isDependency bool) bool {
	age := r.now.Sub(w.Since).Abs()
	switch {
	case !w.Data:
		return false
	case w.AtWork, age < verdict.WorkDetection:
		return true
	case w.For == "": // it is ready, and idle
		return false
	}
	return isDependency || age < verdict.SlowStart // it is starting, and may have yet to begin
}
