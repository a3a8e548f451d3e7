package oneoff

import (
	"cmp"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/loop"
	"skep/model"
	"skep/store"
)

// keepFor is how long an abandoned job stays, so that its result can still be read.
const keepFor = time.Hour

// Loop returns the loop that removes the jobs that their callers left behind. A key is a job's ID.
func Loop() loop.Any {
	return loop.Loop[string]{
		Name: "one-off",
		Keys: func(c store.Change, dirty func(string)) {
			switch o := cmp.Or(c.New, c.Old).(type) {
			case *api.Service:
				if state.IsOneOff(o.GetSpec()) {
					dirty(o.GetId())
				}
			case *api.Task:
				if _, ok := o.GetServiceAnnotations().GetLabels()[state.OneOffLabel]; ok {
					dirty(o.GetServiceId())
				}
			}
		},
		All: func(s *store.Snapshot, dirty func(string)) {
			for service := range s.Services.All() {
				if state.IsOneOff(service.GetSpec()) {
					dirty(service.GetId())
				}
			}
		},
		Plan: plan,
	}
}

func plan(env *loop.Env, s *store.Snapshot, ids []string, out *loop.Plan[string]) {
	for i, id := range ids {
		if out.Full() {
			out.Again(ids[i:]...)
			return
		}
		job, _ := s.Services.Get(id)
		if !state.IsOneOff(job.GetSpec()) {
			continue
		}
		since, idle := idleSince(s, job)
		switch due := since.Add(keepFor); {
		case !idle:
		case due.After(env.Now):
			out.WakeAt(id, due)
		default:
			out.Delete(job)
		}
	}
}

// idleSince returns when a job's task ended, or began to wait for a node. idle is false while a node
// works on it.
func idleSince(s *store.Snapshot, job *api.Service) (since time.Time, idle bool) {
	since = job.GetMeta().GetCreatedAt().AsTime()
	for t := range s.TasksOf(job.GetId()) {
		switch reached := t.GetStatus().GetState(); {
		case reached < api.TaskState_ASSIGNED:
		case !model.Terminal(reached) && model.Wanted(t.GetDesiredState()):
			return since, false
		case t.GetMeta().GetUpdatedAt().AsTime().After(since):
			since = t.GetMeta().GetUpdatedAt().AsTime()
		}
	}
	return since, true
}
