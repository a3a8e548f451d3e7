package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

const noSchedule = "schedule=none timeout=none"

// someSchedule returns the options of a scheduled job.
func (w *world) someSchedule() string {
	timeout := pick(w, "none", fmt.Sprintf("%ds", 5+w.rand.IntN(100)))
	restart := pick(w, "", "", " attempts=1 window=1s")
	return fmt.Sprintf("schedule=%s_*_*_*_* timeout=%s%s", pick(w, "*", "*", "*/2"), timeout, restart)
}

// setSchedule adds, changes or removes the schedule of a replicated job.
func (w *world) setSchedule(service string) {
	if svc, _ := w.Store.Read().Services.Get(service); svc.GetSpec().GetReplicatedJob() != nil {
		w.update(service, pick(w, noSchedule, w.someSchedule(), w.someSchedule()))
	}
}

func iterationOf(svc *api.Service) uint64 { return svc.GetJobStatus().GetJobIteration().GetIndex() }

// checkRunStarts checks that a step started a run only in a minute that had none, and beside no other.
func (w *world) checkRunStarts(before, after *store.Snapshot) {
	for svc := range after.Services.All() {
		if !state.Scheduled(svc.GetSpec()) {
			delete(w.lastRuns, svc.GetId()) // a job loses its history with its schedule
		}
		if prev, _ := before.Services.Get(svc.GetId()); iterationOf(prev) == iterationOf(svc) {
			continue
		}
		minute := w.Now().Truncate(time.Minute)
		if last := w.lastRuns[svc.GetId()]; !minute.After(last) {
			w.fail("%s started a run at %s, after one at %s", svc.GetId(), minute, last)
		}
		w.lastRuns[svc.GetId()] = minute
		for t := range after.TasksOf(svc.GetId()) {
			if runs(t) && !onLostNode(after, t) {
				w.fail("%s started a run while task %s is running", svc.GetId(), t.GetId())
			}
		}
	}
}

// runSlot is a slot in one run of a scheduled job, under one version of its restart policy.
type runSlot struct {
	service             string
	run, slot, revision uint64
}

// checkRunAttempts checks that a step restarted no failed task beyond the limit of its run.
func (w *world) checkRunAttempts(before, after *store.Snapshot) {
	for svc := range after.Services.All() {
		if !state.Scheduled(svc.GetSpec()) {
			continue
		}
		for t := range after.TasksOf(svc.GetId()) {
			if _, existed := before.Tasks.Get(t.GetId()); existed || !followsFailure(after, t) {
				continue
			}
			at := runSlot{svc.GetId(), iterationOf(svc), t.GetSlot(), svc.GetSpecVersion().GetIndex()}
			limit := cmp.Or(svc.GetSpec().GetTask().GetRestart().GetMaxAttempts(), 3)
			if w.attempts[at]++; w.attempts[at] > limit {
				w.fail("task %s is restart %d in run %d of %s", t.GetId(), w.attempts[at], at.run, at.service)
			}
		}
	}
}

// followsFailure reports whether the task before t failed for a reason other than the loss of its node.
func followsFailure(s *store.Snapshot, t *api.Task) bool {
	earlier := orchestrator.Before(s, t)
	if len(earlier) == 0 {
		return false
	}
	last := earlier[len(earlier)-1]
	return model.EndedByItself(last) && state.DisconnectedAt(last).IsZero() && state.ReconnectedAt(last).IsZero()
}

// checkSchedule checks that the record of a scheduled job agrees with its tasks when the loops are idle.
func (w *world) checkSchedule(s *store.Snapshot, svc *api.Service) {
	j := schedule.Report(s, svc, w.Now())
	if j.GetNextAt().AsTime().Before(w.Now()) {
		w.fail("%s has not handled the time %s", svc.GetId(), j.GetNextAt().AsTime())
	}
	unfinished := false
	for t := range s.TasksOf(svc.GetId()) {
		run := state.RunOf(j, t.GetJobIteration())
		if occupies(t) && run == nil {
			w.fail("task %s of %s belongs to no run", t.GetId(), svc.GetId())
		}
		if live(t) && run.GetResult() != skep.JobRun_RUNNING {
			w.fail("task %s of %s is wanted, but its run is %s", t.GetId(), svc.GetId(), run.GetResult())
		}
		unplaced := live(t) && !assigned(t)
		if want := svc.GetSpec().GetTask().GetPlacement(); unplaced && !slices.Equal(t.GetSpec().GetPlacement().GetConstraints(), want.GetConstraints()) {
			w.fail("task %s of %s waits for a node under constraints that were replaced", t.GetId(), svc.GetId())
		}
		unfinished = unfinished || !ended(t) || t.GetDesiredState() == api.TaskState_READY
	}
	last, timeout := schedule.LastRun(j), state.RunTimeout(svc.GetSpec())
	switch {
	case last.GetResult() == skep.JobRun_SUCCEEDED:
		w.checkWorkDone(s, svc, last)
	case last.GetResult() != skep.JobRun_RUNNING:
	case !unfinished:
		w.fail("run %d of %s has no task left, but has not ended", last.GetNumber(), svc.GetId())
	case timeout > 0 && w.Now().Sub(last.GetStartedAt().AsTime()) > timeout+time.Second:
		w.fail("run %d of %s has outlasted its timeout", last.GetNumber(), svc.GetId())
	}
}

// checkWorkDone checks that a run has succeeded only if enough slots have a task that completed undisturbed.
func (w *world) checkWorkDone(s *store.Snapshot, svc *api.Service, run *skep.JobRun) {
	done := map[uint64]bool{}
	for t := range s.TasksOf(svc.GetId()) {
		if t.GetJobIteration().GetIndex() == run.GetNumber() && completed(t) && !w.recordOf(t).cutShort {
			done[t.GetSlot()] = true
		}
	}
	if uint64(len(done)) < max(run.GetCompletions(), 1) {
		w.fail("run %d of %s succeeded, but %d of %d tasks did their work", run.GetNumber(), svc.GetId(), len(done), run.GetCompletions())
	}
}
