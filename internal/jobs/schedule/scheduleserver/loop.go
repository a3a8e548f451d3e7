package scheduleserver

import (
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop"
)

// maxSleep bounds how late a run starts after the clock steps forward, which timers do not notice.
const maxSleep = time.Minute

// Loop returns the loop that runs the schedules. It must follow the orchestrator, so that it never
// takes a task that is about to be replaced for the end of a run. Its keys are service IDs.
// It must not be shared between runners.
func Loop() loop.Any {
	r := &runner{}
	return loop.Loop[string]{Name: "schedules", Keys: changedKeys, All: r.allKeys, Plan: r.plan}
}

type runner struct {
	// leading is the time of the first plan since the election, or zero before it.
	leading time.Time
}

func changedKeys(c store.Change, dirty func(string)) {
	for _, object := range []store.Object{c.Old, c.New} {
		switch o := object.(type) {
		case *api.Service:
			if state.Scheduled(o.Spec) {
				dirty(o.Id)
			}
		case *api.Task:
			over := model.Terminal(o.GetStatus().GetState()) || !model.Wanted(o.DesiredState)
			if o.JobIteration != nil && over {
				dirty(o.ServiceId)
			}
		case *api.Resource:
			if j := state.JobScheduleOf(o); j != nil {
				dirty(j.ServiceId)
			}
		}
	}
}

func (r *runner) allKeys(s *store.Snapshot, dirty func(string)) {
	r.leading = time.Time{}
	for svc := range s.Services.All() {
		changedKeys(store.Change{New: svc}, dirty)
	}
	for _, record := range collection.JobSchedules().All(s) {
		dirty(record.ServiceId)
	}
}

func (r *runner) plan(env *loop.Env, s *store.Snapshot, keys []string, out *loop.Plan[string]) {
	if r.leading.IsZero() {
		r.leading = env.Now
	}
	for i, id := range keys {
		if out.Full() {
			out.Again(keys[i:]...)
			return
		}
		if svc, _ := s.Services.Get(id); state.Scheduled(svc.GetSpec()) {
			r.advance(load(s, svc, env.Now), out)
		} else if record, ok := s.Resources.Get(state.JobScheduleID(id)); ok {
			out.Delete(record)
		}
	}
}

func (r *runner) advance(j *job, out *loop.Plan[string]) {
	waits := j.awaitsStack(r.leading)
	if !waits {
		j.runIfDue()
	}
	record, service := j.changed()
	if record {
		_ = collection.JobSchedules().Plan(j.s, out, j.JobSchedule) // its text is valid UTF-8, so it can be encoded
	}
	if service {
		out.Update(j.svc)
	}
	wake, deadline := j.now.Add(maxSleep), j.deadline()
	if next := j.NextAt.AsTime(); waits {
		wake = j.now.Add(recheckRecovery)
	} else if j.NextAt != nil && next.Before(wake) {
		wake = next
	}
	if !deadline.IsZero() && deadline.Before(wake) {
		wake = deadline
	}
	if j.NextAt != nil || !deadline.IsZero() {
		out.WakeAt(j.ServiceId, wake)
	}
}
