package orchestrator

import (
	"maps"
	"slices"

	"skep/api"
	"skep/internal/service/completion"
	"skep/internal/state"
	"skep/model"
)

// jobRun caches the progress of one job iteration.
type jobRun struct {
	iteration uint64
	active    map[slotID]bool // slots in progress
	next      uint64          // all lower slots are taken
}

func iterationOf(svc *api.Service) uint64 { return svc.GetJobStatus().GetJobIteration().GetIndex() }

// job advances the current iteration of a job.
func (p *planner) job(svc *api.Service, k key) {
	r := p.runs[k.id]
	switch {
	case k.aspect == aspectUpdate && model.RollingBack(svc): // a job is rerun, so there is nothing to roll
		p.setUpdateStatus(svc, api.UpdateStatus_ROLLBACK_COMPLETED, "rollback completed")
	case state.Scheduled(svc.GetSpec()) && !p.followSchedule(svc, k):
		delete(p.runs, k.id)
	case k.aspect == aspectSize:
		p.beginRun(svc, k)
	case k.aspect == aspectRun:
		p.recordRun(svc, k)
	case k.aspect != aspectSlot:
	case r == nil || r.iteration != iterationOf(svc):
		p.out.Again(key{aspect: aspectSize, id: k.id})
	default:
		p.reconcileJobSlot(svc, r, k)
		p.startFreeSlots(svc, r)
		if len(r.active) == 0 && completion.Recorded(svc.GetSpec()) {
			p.out.Again(key{aspect: aspectRun, id: k.id}) // it reads every task, so once for all slots of this step
		}
	}
}

// beginRun rebuilds the jobRun from the job's tasks. It removes the tasks of other iterations; see outlivesRun for
// the exceptions.
func (p *planner) beginRun(svc *api.Service, k key) {
	delete(p.runs, k.id)
	record := completion.Of(p.s, svc)
	if p.windDownRun(svc, record, k) {
		return
	}
	r := &jobRun{iteration: iterationOf(svc), active: map[slotID]bool{}}
	slots := map[slotID]bool{}
	for _, t := range slices.Collect(p.s.TasksOf(k.id)) {
		keep := outlivesRun(svc, record, t)
		switch {
		case t.GetJobIteration().GetIndex() == r.iteration:
			slots[p.view.slotOf(t)] = true
		case !occupies(t), state.OfEarlierRun(svc, t), keep && !wanted(t):
		case p.out.Full():
			p.out.Again(k)
			return
		case keep: // otherwise it would compete with the new task of its slot, and win after a rollback
			p.setDesired(t, api.TaskState_SHUTDOWN)
		default:
			p.setDesired(t, api.TaskState_REMOVE)
		}
	}
	if svc.GetSpec().GetGlobalJob() != nil {
		for n := range p.s.Nodes.All() {
			slots[slotID{node: n.GetId()}] = true
		}
	}
	if !startsNoTask(record) { // without the cache, every change of a slot passes through windDownRun
		p.runs[k.id] = r
	}
	for at := range slots {
		r.active[at] = true // until reconciled, possibly in a later step
	}
	for _, at := range slices.SortedFunc(maps.Keys(slots), slotID.compare) {
		p.reconcileJobSlot(svc, r, key{aspect: aspectSlot, id: k.id, slot: at})
	}
	p.startFreeSlots(svc, r)
	p.recordRun(svc, k)
}

// reconcileJobSlot reconciles one slot of a job.
func (p *planner) reconcileJobSlot(svc *api.Service, r *jobRun, k key) {
	if p.out.Full() {
		p.out.Again(k)
		return
	}
	delete(r.active, k.slot)
	tasks := p.iterationTasks(r, k)
	if k.slot.pinned() {
		p.reconcileJobNode(svc, k, tasks)
		return
	}
	if len(tasks) == 0 {
		r.next = min(r.next, k.slot.number)
		return
	}
	if didWork(svc, tasks) {
		p.stopRedundant(tasks)
		return
	}
	if slotUnfinished(svc, tasks) {
		r.active[k.slot] = true
	}
	p.reconcile(svc, k)
}

// slotUnfinished reports whether the last task of a job's slot is at work, or is to be replaced.
func slotUnfinished(svc *api.Service, tasks []*api.Task) bool {
	last := tasks[len(tasks)-1]
	rebooted := wanted(last) && endedInOutage(last)
	return !endingOf(svc, last).attempt || rebooted || shouldReplace(svc, last, without(tasks, last))
}

// reconcileJobNode runs a global job once on a node, even if the node joined after the job started.
func (p *planner) reconcileJobNode(svc *api.Service, k key, tasks []*api.Task) {
	n, exists := p.s.Nodes.Get(k.slot.node)
	switch {
	case !exists:
		for _, t := range tasks {
			if occupies(t) {
				p.setDesired(t, api.TaskState_REMOVE)
			}
		}
	case didWork(svc, tasks):
		p.stopRedundant(tasks)
	case lost(n) && p.reconcileDisconnected(svc, k, tasks):
	case lost(n) || drained(n):
		for _, t := range tasks {
			if alive(t) {
				p.evict(t)
			}
		}
	case len(tasks) > 0:
		p.reconcile(svc, k)
	case accepts(n, svc.GetSpec().GetTask()):
		p.create(svc, k.slot)
	}
}

// stopRedundant stops the replacements of a task that was presumed lost but completed.
func (p *planner) stopRedundant(tasks []*api.Task) {
	for _, t := range tasks {
		if alive(t) {
			p.stop(t, state.Stop{Code: state.StopJobPartDone})
		}
	}
}

// startFreeSlots starts tasks in the lowest free slots, up to the concurrency limit. Lowering the
// limit does not stop running tasks.
func (p *planner) startFreeSlots(svc *api.Service, r *jobRun) {
	total, concurrent := p.completions(svc), svc.GetSpec().GetReplicatedJob().GetMaxConcurrent()
	for ; r.next < total && uint64(len(r.active)) < concurrent; r.next++ {
		k := key{aspect: aspectSlot, id: svc.GetId(), slot: slotID{number: r.next}}
		if len(p.iterationTasks(r, k)) > 0 {
			continue
		}
		if p.out.Full() {
			p.out.Again(k)
			return
		}
		p.create(svc, k.slot)
		r.active[k.slot] = true
	}
}

// iterationTasks returns the tasks of a slot that belong to r, oldest first.
func (p *planner) iterationTasks(r *jobRun, k key) []*api.Task {
	if p.view.of(k.id).count(k.slot.number).all == 0 {
		return nil
	}
	return slices.DeleteFunc(p.slotTasks(k), func(t *api.Task) bool { return t.GetJobIteration().GetIndex() != r.iteration })
}

// didWork reports whether one of the tasks has completed its part of a job. A program may exit with status 0 when
// it is stopped or its machine shuts down. Nobody watches a scheduled run, so there such a task runs again.
func didWork(svc *api.Service, tasks []*api.Task) bool {
	return slices.ContainsFunc(tasks, func(t *api.Task) bool {
		if state.Scheduled(svc.GetSpec()) {
			return endingOf(svc, t).kind == endFinished
		}
		return completed(t)
	})
}
