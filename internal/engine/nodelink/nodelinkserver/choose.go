package nodelinkserver

import (
	"cmp"
	"slices"
	"strconv"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// placed is a task and the machine that runs it.
type placed struct {
	task    *api.Task
	machine pair.Machine
}

func (p placed) hostname() string { return state.NodeName(p.machine.Engine) }

// is reports whether p is the instance that a TaskSelector names.
func (p placed) is(instance string) bool {
	slot, node := strconv.FormatUint(p.task.GetSlot(), 10), p.machine.Engine.GetId()
	id := p.task.GetId()
	return slices.Contains([]string{"", slot, node, p.hostname(), id, slot + "." + id, node + "." + id}, instance)
}

// rank orders tasks from the most to the least suitable.
func (p placed) rank() int {
	switch {
	case reachable(p.machine) != nil:
		return 3
	case !model.Wanted(p.task.GetDesiredState()):
		return 2
	case p.task.GetStatus().GetState() == api.TaskState_STARTING:
		return 1
	}
	return 0
}

// started returns the tasks of a service that run, or that wait for their first health check.
func started(s *store.Snapshot, serviceID string) []placed {
	var found []placed
	for t := range s.TasksOf(serviceID) {
		status := t.GetStatus().GetState()
		node, exists := s.Nodes.Get(t.GetNodeId())
		if exists && (status == api.TaskState_STARTING || status == api.TaskState_RUNNING) {
			found = append(found, placed{task: t, machine: pair.MachineOf(s.Nodes.Get, node)})
		}
	}
	return found
}

// choose returns the most suitable of the selected tasks: the newest in the lowest slot.
func choose(s *store.Snapshot, selector *skep.TaskSelector) (placed, error) {
	service, ok := s.Services.Get(selector.GetServiceId())
	if !ok {
		return placed{}, model.Errorf(model.NotFound, "service %.80q not found", selector.GetServiceId())
	}
	instance := selector.GetInstance()
	tasks := slices.DeleteFunc(started(s, service.GetId()), func(p placed) bool { return !p.is(instance) })
	if len(tasks) == 0 {
		name := store.NameOf(service)
		wanted := name
		if instance != "" {
			wanted += "." + instance
		}
		return placed{}, model.Errorf(model.NotFound,
			"%.160s has no running task: see 'swarmctl service ps %s'", wanted, name)
	}
	return slices.MinFunc(tasks, func(a, b placed) int {
		return cmp.Or(a.rank()-b.rank(), cmp.Compare(a.task.GetSlot(), b.task.GetSlot()), model.ByCreation(b.task, a.task))
	}), nil
}
