package claims

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// LastRuns returns the last task that was started in each slot with local data, in the order for
// [Index.Seeds]. It is empty once the swarm has had a claim: from then on, a slot lacks one only if an
// operator released it.
func LastRuns(s *store.Snapshot) []*api.Task {
	if _, seeded := s.Extensions.Get(state.VolumeClaimKind); seeded {
		return nil
	}
	type slot struct {
		service string
		number  uint64
	}
	last := map[slot]*api.Task{}
	for t := range s.Tasks.All() {
		status := t.GetStatus().GetState()
		started := status >= api.TaskState_STARTING && status != api.TaskState_REJECTED && t.GetNodeId() != ""
		if !started || !MayHaveLocalData(t.GetSpec()) {
			continue
		}
		if at := (slot{t.GetServiceId(), t.GetSlot()}); last[at] == nil || model.ByCreation(last[at], t) < 0 {
			last[at] = t
		}
	}
	return slices.SortedFunc(maps.Values(last), func(a, b *api.Task) int {
		return cmp.Or(compareBool(ranOnce(a), ranOnce(b)), model.ByCreation(b, a))
	})
}

// Seeds returns the first claims for the slot of t, a task from [LastRuns], in a swarm that has never had claims. This
// covers the tasks that have exited or whose node is down. A task that runs only once, such as a job or a database
// migration, gets no claim if it can follow another claim.
func (x *Index) Seeds(s *store.Snapshot, t *api.Task, now time.Time) Writes {
	svc, _ := s.Services.Get(t.GetServiceId())
	_, nodeExists := s.Nodes.Get(t.GetNodeId())
	var u Writes
	for _, m := range Mounts(svc, t) {
		_, shared := x.follow(s, svc, t, m)
		follower := shared && ranOnce(t)
		if nodeExists && !follower && x.own(svc, t, m) == nil && x.mayClaim(s, svc, t, m) {
			x.claim(s, svc, t, m, now, &u)
		}
	}
	return u
}

// ranOnce reports whether t belongs to a job, or has completed and is not restarted.
func ranOnce(t *api.Task) bool {
	restart := t.GetSpec().GetRestart()
	restarts := restart == nil || restart.GetCondition() == api.RestartPolicy_ANY
	return t.GetJobIteration() != nil || (t.GetStatus().GetState() == api.TaskState_COMPLETE && !restarts)
}
