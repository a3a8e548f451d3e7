package readiness

import (
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/health/verdict"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/model"
	"skep/store"
)

// activity is how busy a task and the other services of its stack that have data are.
type activity struct {
	busy, busyBeyondServing, othersBusy bool
	// othersBusier is set if one of those is clearly busier than when the deploy began, and othersNew if one that was
	// not measured then is busy beyond serving.
	othersBusier, othersNew bool
	// measured is set if there are enough readings to call them idle.
	measured bool
}

func (x *watch) activity(all map[string]*watch) activity {
	olderNode := x.meter.ReadAt().IsZero() && x.sockets != nil && time.Since(x.began) >= verdict.SilenceLimit
	a := activity{measured: x.meter.Full() || olderNode}
	if x.metered {
		a.busy, a.busyBeyondServing = x.meter.Busy(x.task), x.busyBeyondServing()
	}
	for _, other := range all {
		sameStack := stackOf(other.task.GetServiceAnnotations()) == stackOf(x.task.GetServiceAnnotations())
		if !sameStack || other.task.GetServiceId() == x.task.GetServiceId() || !hasData(other.task) {
			continue
		}
		if other.sockets == nil || !other.metered || !other.meter.Busy(other.task) {
			continue
		}
		a.othersBusy = true
		if other.usual == nil {
			a.othersNew = a.othersNew || other.busyBeyondServing()
		} else if other.meter.BusierThan(other.task, *other.usual) {
			a.othersBusier = true
		}
	}
	return a
}

// busyBeyondServing leaves out the CPU time of an application. Its visitors and queues use that whether it works or not,
// and would keep a broken version in place. A database can look like one, if it shares its socket or a folder of dumps with a site.
func (x *watch) busyBeyondServing() bool {
	if x.application && !site.ServesDatabase(x.sockets) {
		return x.meter.BusyOnDisk()
	}
	return x.meter.Busy(x.task)
}

// withWork decides whether the task is at work on data.
func (c candidate) withWork(w state.Wait, r reading) state.Wait {
	if r.sockets.GetHealthy() || r.row().Good() {
		w.Data = false
	}
	// The usual load of a database may hide a migration, but not that of a task which is past its start.
	cannotTell := !c.hasRequest() || r.answer != nil && r.row() == verdict.Unchecked
	pastStart := c.rowOf(w, r).IsError() || w.For == "" && cannotTell
	own, others := r.busy, r.othersBusy
	if pastStart || r.row().Fails() {
		own = r.busyBeyondServing
	}
	if pastStart {
		others = r.othersBusier || r.othersNew
	}
	mayStillWork := w.AtWork && !r.measured
	w.AtWork = w.Data && (own || others || mayStillWork)
	w.Busy = w.Data && (r.busy || w.Busy && !r.measured)
	return w
}

// metering is why the tasks of a stack that have data are measured.
type metering int

const (
	unmetered    metering = iota
	forUsualLoad          // a deploy has yet to start its first task
	forWork
)

// meteredStacks returns the metering of each stack.
func meteredStacks(s *store.Snapshot) map[string]metering {
	stacks, began := map[string]metering{}, map[string]time.Time{}
	for _, d := range collection.Deploys().All(s) {
		if d.Phase == skep.StackDeploy_WRITING && slices.ContainsFunc(d.Services, (*skep.DeployedService).GetChanged) {
			stacks[d.Stack], began[d.Stack] = forUsualLoad, d.StartedAt.AsTime()
		}
	}
	for t := range s.Tasks.All() {
		stack := stackOf(t.GetServiceAnnotations())
		since, deploying := began[stack]
		isNew := deploying && !t.GetMeta().GetCreatedAt().AsTime().Before(since)
		if isNew && t.GetStatus().GetState() >= api.TaskState_STARTING {
			stacks[stack] = forWork
		} else if started(t) && state.WaitOf(t).Data {
			stacks[stack] = forWork
		}
	}
	return stacks
}

// noteWork takes a reading, which may be nil. The usual load needs two, even if the first new task starts between them.
func (x *watch) noteWork(work *skep.TaskWork, now time.Time) {
	x.meter.Add(work, now)
	if x.quiet || x.needsUsual {
		x.usual = x.meter.Load()
		x.needsUsual = x.usual == nil
	}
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
		if !state.FromCompose(svc.GetSpec()) || stackOf(svc.GetSpec().GetAnnotations()) != stack {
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
