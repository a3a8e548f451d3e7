package reaper

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/engine/enginesafe"
	"skep/internal/project/keptfiles"
	"skep/internal/service/taskhistory"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// defaultRetention is the number of tasks kept per slot if the cluster sets no limit.
const defaultRetention = 5

// minStreakRetention is the lowest limit with room for the first failure of a streak, the latest one and the current task.
const minStreakRetention = 3

// Loop returns the task reaper loop. It must not be shared between runners.
func Loop() loop.Any {
	h := &history{}
	return loop.Loop[key]{
		Name:  "reaper",
		Keys:  h.changedKeys,
		All:   allKeys,
		Views: []store.View{h},
		Plan:  plan,
	}
}

// key selects a slot, all slots of a service, or a task without a service. The zero key selects everything.
type key struct {
	service string
	slot    uint64
	node    string // for slot 0, which may belong to a global service
	task    string
	all     bool // all slots of the service
}

func keyOf(t *api.Task) key {
	if t.GetServiceId() == "" {
		return key{task: t.GetId()}
	}
	if t.GetSlot() == 0 {
		return key{service: t.GetServiceId(), node: t.GetNodeId()}
	}
	return key{service: t.GetServiceId(), slot: t.GetSlot()}
}

func (h *history) changedKeys(c store.Change, dirty func(key)) {
	switch cur := c.New.(type) {
	case *api.Task:
		// A slot can need trimming when a task finishes, is added to existing history, or stops waiting.
		prev, known := c.Old.(*api.Task)
		joinsHistory := !known && h.finished[slotOf(cur)] > 0
		stopsWaiting := known && waits(prev) && !waits(cur)
		getsFiles := state.AwaitsFiles(prev) && !state.AwaitsFiles(cur)
		if finished(cur) || joinsHistory || stopsWaiting || getsFiles {
			dirty(keyOf(cur))
		}
	case *api.Service:
		prev, _ := c.Old.(*api.Service)
		// The failures of an update can be deleted once it ends, is resumed or is superseded.
		updateEnded := model.Updating(prev) && prev.GetUpdateStatus() != cur.GetUpdateStatus()
		if prev != nil && (updateEnded || !proto.Equal(restartPolicy(prev), restartPolicy(cur))) {
			dirty(key{service: cur.GetId(), all: true})
		}
	case *api.Cluster:
		prev, _ := c.Old.(*api.Cluster)
		if retention(prev) != retention(cur) {
			dirty(key{})
		}
	}
}

// allKeys marks the slots that have finished tasks, or tasks that an older manager left unsafe.
func allKeys(s *store.Snapshot, dirty func(key)) {
	for t := range s.Tasks.All() {
		if finished(t) || removable(t) || withheld(t) {
			dirty(keyOf(t))
		}
	}
}

func plan(env *loop.Env, s *store.Snapshot, keys []key, out *loop.Plan[key]) {
	for i, k := range keys {
		if out.Full() {
			out.Again(keys[i:]...)
			return
		}
		switch {
		case k.all:
			for t := range s.TasksOf(k.service) {
				if finished(t) {
					out.Again(keyOf(t))
				}
			}
		case k.service != "":
			shutDownUnassigned(env.Now, slotTasks(s, k), out)
			shutDownWithheld(env.Now, slotTasks(s, k), out)
			reapSlot(env.Now, s, k, out)
		case k.task != "":
			t, ok := s.Tasks.Get(k.task)
			state := t.GetStatus().GetState()
			detached := t.GetSpec().GetAttachment() != nil && model.Terminal(state)
			if ok && (removable(t) || state >= api.TaskState_ORPHANED || detached || withheld(t)) {
				out.Delete(t)
			}
		default:
			allKeys(s, func(k key) { out.Again(k) })
		}
	}
}

func reapSlot(now time.Time, s *store.Snapshot, k key, out *loop.Plan[key]) {
	svc, exists := s.Services.Get(k.service)
	if exists && !model.IsGlobal(svc.GetSpec()) {
		k.node = "" // the first slot of a job is 0
	}
	kept := slotTasks(s, k)
	for _, t := range kept {
		if removable(t) {
			out.Delete(t)
		}
	}
	if !exists {
		return // the orchestrator marks the rest for removal
	}
	job := model.Job(svc.GetSpec())
	kept = slices.DeleteFunc(kept, func(t *api.Task) bool {
		completion := job && t.GetStatus().GetState() == api.TaskState_COMPLETE // the only record of it
		return removable(t) || completion || state.OfEarlierRun(svc, t)
	})
	cluster, _ := s.Clusters.Named("default")
	retained := retention(cluster)
	if retained < 0 || len(kept) == 0 {
		return
	}
	slices.SortFunc(kept, model.ByCreation)
	last := kept[len(kept)-1]
	if waits(last) && len(kept) > 1 {
		last = kept[len(kept)-2]
	}
	firstExit, lastExit := updateExits(svc, kept)
	needed := map[*api.Task]bool{last: true, firstExit: true, lastExit: true}
	for _, t := range keptfiles.Needed(s, svc, kept) {
		needed[t] = true
	}
	taskhistory.Sort(kept)
	if retained >= minStreakRetention {
		needed[taskhistory.FirstFailure(svc, kept)] = true
	}
	needed[lastLeftStopped(now, kept)] = true
	trim := func(limit int64, counts func(*api.Task) bool) {
		for _, t := range kept {
			if counts(t) {
				limit--
			}
		}
		for _, t := range kept {
			if limit < 0 && counts(t) && finished(t) && !needed[t] {
				out.Delete(t)
				limit++
			}
		}
	}
	n := restartPolicy(svc).GetMaxAttempts()
	if n == 0 {
		trim(retained, func(*api.Task) bool { return true })
		return
	}
	for _, t := range countedAttempts(svc, kept) {
		needed[t] = true
	}
	trim(min(retained, int64(min(n, 1<<30))+1), model.EndedByItself)
	trim(retained, func(t *api.Task) bool { return !model.EndedByItself(t) })
}

// lastLeftStopped returns the latest task of whose stop from outside health may still warn, or nil. tasks is in the order
// of taskhistory.Sort.
func lastLeftStopped(now time.Time, tasks []*api.Task) *api.Task {
	for _, t := range slices.Backward(tasks) {
		if state.LeftStopped(t) && now.Sub(state.EndedContainerOf(t).StoppedAt) < state.OutsideStopMemory {
			return t
		}
	}
	return nil
}

// countedAttempts returns the exits that the restart policy can still count: the latest, and up to max
// attempts within the window before it. tasks is in the order of taskhistory.Sort.
func countedAttempts(svc *api.Service, tasks []*api.Task) []*api.Task {
	exits := slices.DeleteFunc(slices.Clone(tasks), func(t *api.Task) bool { return !model.EndedByItself(t) })
	exits = taskhistory.InWindow(svc, exits)
	if limit := restartPolicy(svc).GetMaxAttempts(); uint64(len(exits)) > limit {
		return exits[uint64(len(exits))-limit-1:]
	}
	return exits
}

// updateExits returns the first and last task that exited during the update in progress, or nil. The
// update times its delay and monitor period from the first, so a crash loop must not displace it.
func updateExits(svc *api.Service, tasks []*api.Task) (first, last *api.Task) {
	for _, t := range tasks {
		if model.Updating(svc) && model.ExitedDuringUpdate(svc, t) {
			first, last = cmp.Or(first, t), t
		}
	}
	return first, last
}

// shutDownUnassigned makes tasks terminal that were stopped before they reached a node. No agent will
// report on them, so they would otherwise keep their addresses and be listed as pending.
func shutDownUnassigned(now time.Time, tasks []*api.Task, out *loop.Plan[key]) {
	for _, t := range tasks {
		if t.GetDesiredState() == api.TaskState_SHUTDOWN && t.GetStatus().GetState() < api.TaskState_ASSIGNED {
			t = model.Shallow(t)
			t.Status = &api.TaskStatus{State: api.TaskState_SHUTDOWN, Timestamp: timestamppb.New(now), Message: "shut down before it was scheduled"}
			t.Networks = nil
			out.Update(t)
		}
	}
}

// withheld reports whether t was allocated although the dispatcher must not send it.
func withheld(t *api.Task) bool {
	return t.GetStatus().GetState() >= api.TaskState_PENDING && enginesafe.TaskProblem(t) != ""
}

// shutDownWithheld makes withheld tasks terminal, because no agent will report on them. Their replacements
// wait for the allocator, which says why.
func shutDownWithheld(now time.Time, tasks []*api.Task, out *loop.Plan[key]) {
	for _, t := range tasks {
		if withheld(t) {
			t = model.Shallow(t)
			t.Status = &api.TaskStatus{
				State: api.TaskState_SHUTDOWN, Timestamp: timestamppb.New(now),
				Message: "withheld from its node", Err: enginesafe.TaskProblem(t),
			}
			t.Networks = nil
			out.Update(t)
		}
	}
}

// slotTasks returns the tasks of a service in a slot or on a node.
func slotTasks(s *store.Snapshot, k key) []*api.Task {
	if k.node == "" {
		return slices.Collect(s.TasksInSlot(k.service, k.slot))
	}
	var tasks []*api.Task
	for t := range s.TasksOn(k.node) {
		if t.GetServiceId() == k.service && t.GetSlot() == 0 {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// removable reports whether t is marked for removal and cannot be running.
func removable(t *api.Task) bool {
	state := t.GetStatus().GetState()
	return t.GetDesiredState() == api.TaskState_REMOVE && (state < api.TaskState_ASSIGNED || state >= api.TaskState_COMPLETE)
}

// waits reports whether t is waiting for its predecessor or for the restart delay.
func waits(t *api.Task) bool { return t.GetDesiredState() < api.TaskState_RUNNING }

// finished reports whether t is terminal or will never run.
func finished(t *api.Task) bool {
	state := t.GetStatus().GetState()
	return model.Terminal(state) || state < api.TaskState_ASSIGNED && t.GetDesiredState() > api.TaskState_COMPLETE
}

func restartPolicy(svc *api.Service) *api.RestartPolicy { return state.RestartPolicy(svc.GetSpec()) }

func retention(cluster *api.Cluster) int64 {
	orchestration := cluster.GetSpec().GetOrchestration()
	if orchestration == nil {
		return defaultRetention
	}
	return orchestration.GetTaskHistoryRetentionLimit()
}
