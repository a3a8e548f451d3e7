package healthreport

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/explain"
	"skep/internal/health/problem"
	"skep/internal/machine/hostmemory"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// repeatedKills is how many tasks of a service must have been killed for memory to make that a problem.
const repeatedKills = 2

// checkMachineMemory reports the machines that are nearly out of memory, or have killed a process for it.
func (h *check) checkMachineMemory() {
	for _, d := range h.EngineDisks {
		m := d.GetMemory()
		sinceKill := h.Now.Sub(m.GetKilledAt().AsTime())
		killed := m.GetKilledAt() != nil && sinceKill < hostmemory.KillMemory // the figures of a silent node stay
		if !m.GetLow() && !killed || isDown(h.node(d.GetNodeId())) {
			continue
		}
		f := finding{
			kind: problem.MemoryLow, about: h.ofNode(d.GetNodeId()), what: fmt.Sprintf("node %s is nearly out of memory", d.GetHostname()),
			why: fmt.Sprintf("%s of %s are available", sizeText(m.AvailableBytes), sizeText(m.TotalBytes)),
		}
		if killed {
			f.what = fmt.Sprintf("node %s has run out of memory", d.GetHostname())
			f.why = fmt.Sprintf("its kernel killed the process %.64q %s ago, and now %s", m.KilledProcess, durationText(sinceKill), f.why)
		}
		if len(m.Largest) > 0 {
			f.why += "; the largest containers are " + largestText(m.Largest)
		}
		h.report(f)
	}
}

// checkMemoryLimits reports the machines whose engines have dropped the memory limit of a task.
func (h *check) checkMemoryLimits() {
	for _, d := range h.EngineDisks {
		if !d.GetNoMemoryLimits() || h.Snapshot == nil || isDown(h.node(d.GetNodeId())) {
			continue
		}
		var limited []string
		for t := range h.Snapshot.TasksOn(d.GetNodeId()) {
			if t.GetStatus().GetState() == api.TaskState_RUNNING && state.MemoryLimit(t.GetSpec()) > 0 {
				limited = append(limited, describe.TaskName(t))
			}
		}
		if len(limited) == 0 {
			continue
		}
		slices.Sort(limited)
		h.report(finding{
			kind: problem.MemoryLimitsIgnored, about: h.ofNode(d.GetNodeId()), what: fmt.Sprintf("node %s ignores memory limits", d.GetHostname()),
			why: fmt.Sprintf("its kernel has no memory cgroup, so %s can use all of its memory", someNames(limited)),
		})
	}
}

func largestText(containers []*skep.MachineMemory_Container) string {
	var names []string
	for _, c := range containers {
		names = append(names, fmt.Sprintf("%.100s (%s)", c.Name, sizeText(c.UsedBytes)))
	}
	return someNames(names)
}

func sizeText(bytes uint64) string { return units.BytesSize(float64(bytes)) }

// checkKills reports the services that lose tasks or single processes for lack of memory. A failed job is reported as such.
func (h *check) checkKills() {
	if h.Snapshot == nil {
		return
	}
	lostProcess := map[string]bool{}
	for _, inventory := range collection.Inventories().All(h.Snapshot) {
		for _, c := range inventory.GetReport().GetContainers() {
			lostProcess[c.TaskId] = c.OomKilled && inventory.Error == ""
		}
	}
	found := map[string]finding{}
	for svc := range h.Snapshot.Services.All() {
		if model.Job(svc.GetSpec()) {
			continue
		}
		if why := h.killsOf(svc, lostProcess); why != "" {
			found[store.NameOf(svc)] = finding{
				kind: problem.OutOfMemory, about: ofService(svc), why: why, next: explain.MemoryAdvice(svc),
				what: fmt.Sprintf("service %s runs out of memory (%s)", store.NameOf(svc), state.MemoryLimitText(svc.GetSpec().GetTask())),
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		h.report(found[name])
	}
}

// killsOf describes the kills that are a problem of svc, or returns "". Only tasks of its current spec count, so an
// update or a restart ends the problem. lostProcess is keyed by task ID.
func (h *check) killsOf(svc *api.Service, lostProcess map[string]bool) string {
	var survivors []string
	killed := 0
	for t := range h.Snapshot.TasksOf(svc.GetId()) {
		runs := t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.GetDesiredState())
		survived := runs && lostProcess[t.GetId()]
		wasKilled := state.OutOfMemory(t) && h.Now.Sub(model.StateChangedAt(t)) < state.KillMemory
		switch {
		case !survived && !wasKilled, !model.SameTask(t.GetSpec(), svc.GetSpec().GetTask()):
		case survived:
			survivors = append(survivors, describe.TaskName(t))
		default:
			killed++
		}
	}
	var facts []string
	if killed >= repeatedKills {
		facts = append(facts, fmt.Sprintf("%d of its tasks", killed))
	}
	if slices.Sort(survivors); len(survivors) > 0 {
		facts = append(facts, "a process in "+someNames(survivors)+", whose main process still runs")
	}
	if len(facts) == 0 {
		return ""
	}
	return "the kernel has killed " + strings.Join(facts, ", and ") + "; this ends with an update or a restart of the service, or after a day"
}
