package deploy

import (
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/health/verdict"
	"skep/internal/state"
	"skep/internal/workload/converge"
)

// Package readiness decides whether a task is starting or at work. This file keeps an undo from harming its data.

// NoteWaits takes the waits of the stack's started tasks, by service name.
func (r *Run) NoteWaits(waits map[string][]state.Wait) {
	for _, s := range r.services {
		s.tasks = waits[s.Name]
		for _, c := range s.clients {
			c.atWork = slices.ContainsFunc(waits[c.waiter.Name], func(w state.Wait) bool { return w.AtWork })
		}
	}
}

func (s *service) waits(as func(state.Wait) bool) bool { return slices.ContainsFunc(s.tasks, as) }

// busy reports whether s has a busy new task with data, such as the application behind a web server.
func (s *service) busy() bool { return s.waits(func(w state.Wait) bool { return w.Busy }) }

func onlyForAnswer(w state.Wait) bool { return w.For == state.ForAnswer && w.Failing && !w.Refused }

// onlyForAnyPort reports a wait that ends by itself, and that must not use up the default timeout.
func onlyForAnyPort(w state.Wait) bool { return w.For == state.ForAnyPort && !w.Deadline.IsZero() }

// atWork returns the services that have a task at work. One that is failing has crashed, or has exceeded a limit that
// the user wrote.
func (r *Run) atWork() (names []string) {
	for _, s := range r.services {
		if !s.failing && !s.Failed && s.waits(func(w state.Wait) bool { return w.AtWork }) {
			names = append(names, s.Name)
		}
		for _, c := range s.clients {
			if c.atWork && !c.failing && r.byName[c.waiter.Name] == nil {
				names = append(names, c.waiter.Name)
			}
		}
	}
	return names
}

// postponeFailure reports whether the failure of s has to wait, because its undo would interrupt another service,
// or because [Run.revertOwners] may repair it.
func (r *Run) postponeFailure(s *service, now time.Time) bool {
	if owner := r.sparedOwnerOf(s); owner != nil && !r.expired(now) {
		s.progress = converge.Progress{Text: "still fails in the network of " + owner.Name}
		return true
	}
	if !r.undoable() || !s.Changed || s.status == nil || r.expired(now) {
		return false
	}
	for _, other := range r.services {
		vulnerable := func(w state.Wait) bool {
			age := now.Sub(w.Since).Abs()
			mayBeginWork := w.For != "" && (age < verdict.SlowStart || s.dependsOn(other.Name))
			return w.Data && (w.AtWork || mayBeginWork || age < verdict.WorkDetection)
		}
		if !other.failing && !other.Failed && other.waits(vulnerable) {
			s.progress = converge.Progress{Text: "has failed; the undo waits for " + other.Name + ", which may be at work on its data"}
			return true
		}
	}
	return false
}

// Spared returns the services that the undo d leaves alone.
func Spared(d *skep.StackDeploy) (names []string) {
	for _, s := range d.Services {
		if s.Spared {
			names = append(names, s.Name)
		}
	}
	return names
}

// noteSpared names the spared services in the result of an undo, also for clients of release 0.6.0.
func (r *Run) noteSpared() {
	for _, name := range Spared(r.record) {
		r.record.Notes = append(r.record.Notes,
			"service "+name+" keeps its new image, which may have converted its data; keep that image in the files")
	}
}

// revertSpared lets an undo write its spared services after all, and reports whether there are any. Those on which
// another depends wait for the next round, so that a database comes last.
func (r *Run) revertSpared() bool {
	var next []*service
	for _, s := range r.services {
		if s.Spared && !r.any(func(other *service) bool { return other.Spared && other.dependsOn(s.Name) }) {
			next = append(next, s)
		}
	}
	for _, s := range next {
		s.Spared, r.unsaved = false, true
	}
	return len(next) > 0
}
