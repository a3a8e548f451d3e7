package orchestrator

import (
	"skep/api"
	"skep/internal/service/taskhistory"
	"skep/internal/state"
	"skep/model"
)

// mayRestart reports whether the restart policy allows replacing t. Earlier attempts are counted from
// others, the rest of the slot; the reaper retains enough history for that. Evictions do not count.
func mayRestart(svc *api.Service, t *api.Task, others []*api.Task) bool {
	switch policy := state.RestartPolicy(svc.GetSpec()); {
	case ranToCompletion(svc, t):
		return false
	case state.NoRestart(svc.GetSpec()) && programFailed(svc, t):
		return false
	case policy == nil:
		return true
	case policy.GetCondition() == api.RestartPolicy_NONE:
		return false
	default:
		return policy.GetMaxAttempts() == 0 || !endingOf(svc, t).attempt || attempts(svc, t, others) < policy.GetMaxAttempts()
	}
}

// programFailed reports whether the program of t has run, and has exited with an error of its own accord. Compose
// would have left it running after a failed check.
func programFailed(svc *api.Service, t *api.Task) bool {
	if endingOf(svc, t).kind != endFailed || endedInOutage(t) {
		return false
	}
	endedByCheck := state.Unhealthy(t) || state.WaitOf(t).EndedByLeader()
	return !endedByCheck && state.ExitedWithError(t)
}

// shouldReplace reports whether t gets a replacement when it stops. An evicted job task does, unless
// it is a one-off task, which must not run twice.
func shouldReplace(svc *api.Service, t *api.Task, others []*api.Task) bool {
	end := endingOf(svc, t)
	evictedJob := model.Job(svc.GetSpec()) && !end.attempt && !state.IsOneOff(svc.GetSpec())
	return end.alwaysReplaced || evictedJob || mayRestart(svc, t, others)
}

// attempts counts the restarts that preceded t: the tasks of the same spec version or job iteration
// that exited on their own, within the policy's window if it has one.
func attempts(svc *api.Service, t *api.Task, others []*api.Task) uint64 {
	var exits []*api.Task
	for _, o := range others {
		same := o.GetSpecVersion().GetIndex() == t.GetSpecVersion().GetIndex()
		if t.GetJobIteration() != nil {
			same = o.GetJobIteration().GetIndex() == t.GetJobIteration().GetIndex()
		}
		if same && endingOf(svc, o).attempt {
			exits = append(exits, o)
		}
	}
	taskhistory.Sort(exits)
	return uint64(len(taskhistory.InWindow(svc, append(exits, t))) - 1)
}

// replacesEvicted reports whether svc replaces a replica that did not exit on its own.
func replacesEvicted(svc *api.Service) bool { return shouldReplace(svc, nil, nil) }

// refillsAfterEviction reports whether a slot gets a new task when it loses one through no fault of that task.
// The slot of a global service does whatever the restart policy.
func refillsAfterEviction(svc *api.Service, at slotID) bool {
	return at.pinned() || replacesEvicted(svc)
}
