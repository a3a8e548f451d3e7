package sim

import (
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/manager/assignments"
	"skep/model"
)

// The images whose tasks always fail.
const (
	missingImage  = "missing" // rejected, even during the restart delay
	badImage      = "bad"     // never healthy
	crashingImage = "crash"   // exits after crashAfter
)

const crashAfter = 2 * time.Second

func imageOf(spec *api.TaskSpec) string { return spec.GetContainer().GetImage() }

func neverStarts(spec *api.TaskSpec) bool {
	return imageOf(spec) == missingImage || imageOf(spec) == badImage
}

// agent simulates a worker. Its view of the assignments can lag behind the store.
type agent struct {
	hardware string                   // node options for looptest
	up       bool                     // connected to the manager
	desired  map[string]api.TaskState // by task ID, as last received
	runs     map[string]run
	exits    map[string]api.TaskState // by task ID, not yet reported
	reserved int64                    // nano-CPUs reserved at the last check
	fenced   map[string]bool          // tasks whose volumes were detached when the node was lost
	set      *assignments.Set         // nil until the session starts
	secrets  map[string]bool          // received secrets
}

// run is a live task on an agent.
type run struct {
	service string
	slot    string // slot number or node ID
	lost    bool   // its node was declared down or removed, and it was not taken back
}

func (w *world) agent(node string) *agent {
	a, ok := w.agents[node]
	if !ok {
		a = &agent{desired: map[string]api.TaskState{}, runs: map[string]run{}, exits: map[string]api.TaskState{}, fenced: map[string]bool{}}
		w.agents[node] = a
	}
	return a
}

// executes reports whether an agent has started t and not ended it.
func (w *world) executes(t *api.Task) bool {
	a, known := w.agents[t.GetNodeId()]
	if !known {
		return false
	}
	_, running := a.runs[t.GetId()]
	return running
}

// nodes returns the sorted IDs of all nodes, including removed ones.
func (w *world) nodes() []string { return slices.Sorted(maps.Keys(w.agents)) }

func (w *world) exists(node string) bool {
	_, ok := w.Store.Read().Nodes.Get(node)
	return ok
}

// setUp connects an agent or marks its node down.
func (w *world) setUp(node string, up bool) {
	a := w.agent(node)
	if up && !a.up {
		for t := range w.Store.Read().TasksOn(node) {
			w.recordOf(t).returnedAt = w.Now()
		}
	}
	a.up, a.set = up, nil
	switch {
	case up:
		if !w.exists(node) { // rejoin with the original hardware
			w.exec("node %s %s", node, a.hardware)
		}
		w.exec("node %s state=ready", node)
		w.syncAgent(node)
	case w.exists(node):
		w.loseVolumes(node)
		w.exec("node %s state=down", node)
		w.lose(node)
	}
}

func (w *world) remove(node string) {
	if w.exists(node) {
		w.agent(node).up = false
		w.lose(node)
		w.loseVolumes(node)
		for _, id := range slices.Sorted(maps.Keys(w.agent(node).runs)) {
			w.mesh.Remove(id) // the other engines drop the entries of a node that has left their gossip
		}
		w.exec("remove node %s", node)
	}
}

// lose marks the agent's tasks as lost. The manager may replace them while they still run.
func (w *world) lose(node string) {
	for t := range w.Store.Read().TasksOn(node) {
		if !ended(t) {
			w.recordOf(t).cutOff = true
		}
	}
	a := w.agent(node)
	for id, r := range a.runs {
		r.lost = true
		a.runs[id] = r
	}
}

// syncAgent sends an agent its current assignments.
func (w *world) syncAgent(node string) {
	a := w.agent(node)
	if !a.up {
		return
	}
	told := a.desired
	a.desired = map[string]api.TaskState{}
	for t := range w.Store.Read().TasksOn(node) {
		if t.GetStatus().GetState() >= api.TaskState_ASSIGNED {
			desired := state.DesiredOnNode(t)
			a.desired[t.GetId()] = desired
			if desired > api.TaskState_READY && model.Wanted(desired) {
				w.recordOf(t).toldToStart = true
			}
		}
	}
	for id, r := range a.runs {
		switch desired, ok := a.desired[id]; {
		case !ok:
			delete(a.runs, id) // an agent stops tasks that are no longer assigned
			w.mesh.Remove(id)
		case model.Wanted(desired):
			r.lost = false // the manager kept it
			a.runs[id] = r
		}
	}
	w.syncSecrets(node)
	w.checkSecrets(node)
	w.checkEngineSurvives(node)
	w.maybeCancel(node, told)
}

// act advances each task of an agent by one state. It skips about one in skipOneIn, or none if 0.
func (w *world) act(node string, skipOneIn int) {
	a := w.agent(node)
	if !a.up {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(a.desired)) {
		t, ok := w.Store.Read().Tasks.Get(id)
		if !ok || model.Terminal(t.GetStatus().GetState()) || skipOneIn > 0 && w.rand.IntN(skipOneIn) == 0 {
			continue
		}
		_, running := a.runs[id]
		state := t.GetStatus().GetState()
		switch desired := a.desired[id]; {
		case model.Terminal(a.exits[id]):
			w.end(node, id, a.exits[id])
		case desired > api.TaskState_COMPLETE:
			w.end(node, id, api.TaskState_SHUTDOWN)
		case imageOf(t.GetSpec()) == missingImage:
			w.end(node, id, api.TaskState_REJECTED)
		case running && imageOf(t.GetSpec()) == badImage:
			w.end(node, id, api.TaskState_FAILED)
		case runs(t) && imageOf(t.GetSpec()) == crashingImage && w.Now().Sub(w.recordOf(t).ranAt) >= crashAfter:
			w.end(node, id, api.TaskState_FAILED)
		case running && state < api.TaskState_RUNNING:
			w.report(id, api.TaskState_RUNNING)
		case running && desired == api.TaskState_COMPLETE:
			w.end(node, id, api.TaskState_COMPLETE)
		case running:
		case state < api.TaskState_READY:
			w.report(id, api.TaskState_READY)
		case desired >= api.TaskState_RUNNING:
			a.runs[id] = run{service: t.GetServiceId(), slot: slotOf(w.Store.Read(), t)}
			w.report(id, api.TaskState_STARTING)
		}
	}
}

// end stops a task and reports its state, or keeps the state until the agent is connected.
func (w *world) end(node, id string, state api.TaskState) {
	a := w.agent(node)
	delete(a.runs, id)
	w.mesh.Remove(id)
	if t, _ := w.Store.Read().Tasks.Get(id); neverStarts(t.GetSpec()) && state == api.TaskState_COMPLETE {
		state = api.TaskState_FAILED
	}
	if !a.up {
		a.exits[id] = state
		return
	}
	delete(a.exits, id)
	w.report(id, state)
}
