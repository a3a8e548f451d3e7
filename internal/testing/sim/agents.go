package sim

import (
	"maps"
	"slices"

	"skep/api"
	"skep/control/dispatch"
	"skep/model"
)

// agent runs tasks for real, as far as it matters here: it knows what it was last told, and what it runs.
type agent struct {
	hardware string // as looptest has it
	up       bool   // in touch with the manager
	told     map[string]api.TaskState
	runs     map[string]run
	given    int64           // what its tasks held when it was last looked at, in billionths of a CPU
	without  map[string]bool // tasks whose volumes were taken with the node
	set      *dispatch.Set   // what the manager knows that the agent has; nil before it is in touch
	secrets  map[string]bool // that the agent has
}

// run is a live task on an agent.
type run struct {
	service string
	place   string // in its service: a slot, or a node
	lost    bool   // its node was declared down, or removed, while it ran
}

func (w *world) agent(node string) *agent {
	a, ok := w.agents[node]
	if !ok {
		a = &agent{told: map[string]api.TaskState{}, runs: map[string]run{}, without: map[string]bool{}}
		w.agents[node] = a
	}
	return a
}

// nodes are all that ever were, in order.
func (w *world) nodes() []string { return slices.Sorted(maps.Keys(w.agents)) }

func (w *world) exists(node string) bool {
	_, ok := w.Store.Read().Nodes.Get(node)
	return ok
}

// setUp connects an agent, or has its node declared down.
func (w *world) setUp(node string, up bool) {
	a := w.agent(node)
	a.up, a.set = up, nil
	switch {
	case up:
		if !w.exists(node) { // it joins again, as what it was
			w.tell("node %s %s", node, a.hardware)
		}
		w.tell("node %s state=ready", node)
		w.inform(node)
	case w.exists(node):
		w.loseVolumes(node)
		w.tell("node %s state=down", node)
		a.lose()
	}
}

func (w *world) remove(node string) {
	if w.exists(node) {
		w.agent(node).up = false
		w.agent(node).lose()
		w.loseVolumes(node)
		w.tell("remove node %s", node)
	}
}

// lose gives up what an agent runs: about that nothing can be known.
func (a *agent) lose() {
	for id, r := range a.runs {
		r.lost = true
		a.runs[id] = r
	}
}

// inform brings an agent up to what the manager has for it.
func (w *world) inform(node string) {
	a := w.agent(node)
	if !a.up {
		return
	}
	clear(a.told)
	for t := range w.Store.Read().TasksOn(node) {
		if t.GetStatus().GetState() >= api.TaskState_ASSIGNED {
			a.told[t.GetId()] = t.GetDesiredState()
		}
	}
	for id := range a.runs {
		if _, ok := a.told[id]; !ok {
			delete(a.runs, id) // its record is gone: it is torn down
		}
	}
	w.give(node)
	w.checkSecrets(node)
}

// act lets an agent take one step with some of its tasks: about one in so many is left for later.
func (w *world) act(node string, leaves int) {
	a := w.agent(node)
	if !a.up {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(a.told)) {
		t, ok := w.Store.Read().Tasks.Get(id)
		if !ok || model.Terminal(t.GetStatus().GetState()) || leaves > 0 && w.rand.IntN(leaves) == 0 {
			continue
		}
		_, running := a.runs[id]
		state := t.GetStatus().GetState()
		switch desired := a.told[id]; {
		case desired > api.TaskState_COMPLETE:
			w.end(node, id, api.TaskState_SHUTDOWN)
		case running && state < api.TaskState_RUNNING:
			w.tell("task %s RUNNING", id)
		case running && desired == api.TaskState_COMPLETE:
			w.end(node, id, api.TaskState_COMPLETE)
		case running:
		case state < api.TaskState_READY:
			w.tell("task %s READY", id)
		case desired >= api.TaskState_RUNNING:
			a.runs[id] = run{service: t.GetServiceId(), place: placeOf(w.Store.Read(), t)}
			w.tell("task %s STARTING", id)
		}
	}
}

// end lets a task end; the manager hears of it if it can.
func (w *world) end(node, id string, state api.TaskState) {
	delete(w.agent(node).runs, id)
	if _, ok := w.Store.Read().Tasks.Get(id); ok && w.agent(node).up {
		w.tell("task %s %s", id, state)
	}
}
