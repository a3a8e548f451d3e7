package readiness

import (
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// activity is what a task does, and what the other services of its stack that have data do.
type activity struct {
	// busy means CPU time or any disk traffic, and writes only such disk traffic as can be work on data.
	busy, writes            bool
	othersBusy, othersWrite bool
	// measured is set if there are enough readings to call them idle.
	measured bool
}

func (x *watch) activity(all map[string]*watch) activity {
	olderNode := x.meter.ReadAt().IsZero() && x.sockets != nil && time.Since(x.began) >= verdict.SilenceLimit
	a := activity{busy: x.busy(), writes: x.writes(), measured: x.meter.Full() || olderNode}
	for _, other := range all {
		sameStack := stackOf(other.task.GetServiceAnnotations()) == stackOf(x.task.GetServiceAnnotations())
		sameService := other.task.GetServiceId() == x.task.GetServiceId()
		if !sameStack || sameService || !hasData(other.task) || other.sockets == nil {
			continue
		}
		a.othersBusy = a.othersBusy || other.busy()
		a.othersWrite = a.othersWrite || other.writes()
	}
	return a
}

func (x *watch) busy() bool { return x.metered && !x.cancelled && x.meter.Busy(x.task) }

// writes reports whether the task has more disk traffic than its usual load, or a log of its errors, explains.
func (x *watch) writes() bool {
	mayOnlyLog := verdict.Reached(x.serverErrors.Deadline(verdict.ErrorLogLimit), time.Now())
	return x.metered && !x.cancelled && !mayOnlyLog && x.meter.BusyOnDisk(x.usualDisk)
}

// usualDisk returns the disk traffic that does not count. All of it does for a new task, until it has shown that it works.
func usualDisk(s *store.Snapshot, t *api.Task) uint64 {
	if waitOf(s, t).Data {
		return 0
	}
	var last *skep.StackDeploy // it need not select the task's service
	for _, d := range collection.Deploys().All(s) {
		if d.Stack == stackOf(t.GetServiceAnnotations()) && d.StartedAt.AsTime().After(last.GetStartedAt().AsTime()) {
			last = d
		}
	}
	return last.GetUsualDiskBytes()[t.GetServiceAnnotations().GetName()]
}

// withWork decides whether the task is at work on data. Any load may be the migration of a task that is starting.
// Afterwards, visitors and queues use CPU time whether the task works or not, and would keep a broken version in place.
func (c candidate) withWork(w state.Wait, r reading) state.Wait {
	if r.sockets.GetHealthy() || r.row().Good() || c.isCancelled() {
		w.Data = false
	}
	working := r.writes || r.othersWrite
	if c.isStarting(w, r) {
		working = r.busy || r.othersBusy
	}
	w.AtWork = w.Data && (working || w.AtWork && !r.measured)
	w.Busy = w.Data && (r.busy || w.Busy && !r.measured)
	return w
}

// isCancelled reports whether the task has a version that the user has cancelled, and that its undo spares for now. Its
// load counts for nothing, because a broken version that logs its errors would otherwise keep the undo from reverting it.
func (c candidate) isCancelled() bool {
	d := c.deploy()
	part := c.partOf(d)
	return d.GetUndoesCancellation() && part.GetSpared() && part.SpareReason != skep.DeployedService_STARTING
}

// meteredStacks returns the stacks that a deploy changes, or that have a task which could be at work on data.
func meteredStacks(s *store.Snapshot) map[string]bool {
	stacks := map[string]bool{}
	for _, d := range collection.Deploys().All(s) {
		if d.Phase == skep.StackDeploy_WRITING && slices.ContainsFunc(d.Services, (*skep.DeployedService).GetChanged) {
			stacks[d.Stack] = true
		}
	}
	for t := range s.Tasks.All() {
		if started(t) && state.WaitOf(t).Data {
			stacks[stackOf(t.GetServiceAnnotations())] = true
		}
	}
	return stacks
}

// waitOf completes the wait of a task that has not been read yet. After a reboot, its swarmd may return after its engine.
func waitOf(s *store.Snapshot, t *api.Task) state.Wait {
	w := state.WaitOf(t)
	if w.For != "" && w.Since.IsZero() {
		w.Since = model.StateChangedAt(t)
		w.Data = hasData(t) && machineOf(s, t).Paired()
	}
	return w
}

// Waits returns the waits of the started tasks of a stack, by the name of their service.
func Waits(s *store.Snapshot, stack string) map[string][]state.Wait {
	waits := map[string][]state.Wait{}
	for svc := range s.Services.All() {
		if !state.IsProject(svc.GetSpec()) || stackOf(svc.GetSpec().GetAnnotations()) != stack {
			continue
		}
		for t := range s.TasksOf(svc.GetId()) {
			if node, _ := s.Nodes.Get(t.GetNodeId()); started(t) && !model.NodeLost(node) {
				waits[store.NameOf(svc)] = append(waits[store.NameOf(svc)], waitOf(s, t))
			}
		}
	}
	return waits
}

// serviceAtWork returns a service of the stack that has a task at work, or "".
func (c candidate) serviceAtWork() string {
	return c.serviceThatWaits(func(w state.Wait) bool { return w.AtWork })
}

// anyBusy reports whether a new task of the stack is busy, such as the application behind a web server.
func (c candidate) anyBusy() bool {
	return c.serviceThatWaits(func(w state.Wait) bool { return w.Busy }) != ""
}

func (c candidate) serviceThatWaits(as func(state.Wait) bool) string {
	waits := Waits(c.s, c.stack())
	for _, name := range slices.Sorted(maps.Keys(waits)) {
		if slices.ContainsFunc(waits[name], as) {
			return name
		}
	}
	return ""
}
