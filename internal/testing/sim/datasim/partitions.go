package datasim

import (
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// RunWithPartitions is [Run] for a swarm whose machines are also cut off, and whose containers are slow to stop.
func RunWithPartitions(seed uint64, steps int) error {
	return run(seed, steps, partitionEvents(), (*world).healPartitions)
}

func partitionEvents() []event {
	return append(events(), []event{
		{"cut off", 6, func(w *world, m *machine, _ string) { w.cutOff(m, true) }},
		{"reconnect", 10, func(w *world, m *machine, _ string) { w.cutOff(m, false) }},
		{"stop slowly", 10, func(w *world, m *machine, _ string) { m.stopsSlowly = w.rand.IntN(5) > 0 }},
		{"drain and activate", 3, func(w *world, m *machine, _ string) {
			if _, member := w.Store.Read().Nodes.Get(m.id); member {
				w.draw("node %s availability=drain", m.id)
				w.settle()
				w.draw("node %s availability=active", m.id)
			}
		}},
		{"wait a day", 1, func(w *world, _ *machine, _ string) { w.Wait(25 * time.Hour) }},
	}...)
}

func (w *world) healPartitions() {
	for _, m := range w.machines {
		w.cutOff(m, false)
	}
	w.heal()
}

// cutOff begins or ends a partition between m and the managers. Its containers keep running.
func (w *world) cutOff(m *machine, cut bool) {
	m.cut = cut
	if cut {
		m.answer = nil
	}
	w.updateStatuses()
}

// awaitSessions makes the nodes register again, as they must with a restored swarm.
func (w *world) awaitSessions() {
	for n := range w.Store.Read().Nodes.All() {
		if !model.NodeLost(n) {
			n = model.Shallow(n)
			n.Status = &api.NodeStatus{State: api.NodeStatus_UNKNOWN, Addr: n.Status.Addr}
			w.Do(w, func(tx *store.Tx) error { return tx.Update(n) })
		}
	}
}

// stopSlowly begins to stop the containers on m that are no longer wanted, and ends those whose grace period is over.
func (w *world) stopSlowly(m *machine) {
	for id, c := range m.containers {
		t, _ := w.Store.Read().Tasks.Get(id)
		unwanted := t.GetNodeId() != m.id || model.Terminal(t.Status.State) || !model.Wanted(state.DesiredOnNode(t))
		if unwanted && m.stopsSlowly && w.connected(m) && c.killAt.IsZero() {
			c.killAt = w.Now().Add(model.DefaultStopGrace)
		}
		if c.stopping() && !c.killAt.After(w.Now()) {
			c.running = false
		}
	}
}

// stopping reports whether c was told to stop and still runs. c may be nil.
func (c *container) stopping() bool { return c != nil && c.running && !c.killAt.IsZero() }

// reportedContainers returns the running containers of m as its swarmd describes them.
func (m *machine) reportedContainers() []*skep.TaskContainer {
	var reported []*skep.TaskContainer
	for id, c := range m.containers {
		if !c.running {
			continue
		}
		described := &skep.TaskContainer{TaskId: id, Name: c.slot + id, State: skep.TaskContainer_RUNNING}
		for _, v := range c.volumes {
			described.Mounts = append(described.Mounts, &skep.WritableMount{Source: v.name})
		}
		reported = append(reported, described)
	}
	return reported
}

// checkOneWriter checks that no other container of the slot of c runs with one of its volumes.
func (w *world) checkOneWriter(m *machine, t *api.Task, c *container) {
	for _, id := range slices.Sorted(maps.Keys(m.containers)) {
		other := m.containers[id]
		if other == c || !other.running || other.slot != c.slot || w.leftNoTrace(m, other) {
			continue
		}
		if slices.ContainsFunc(c.volumes, func(v *volume) bool { return slices.Contains(other.volumes, v) }) {
			w.Fatalf("task %s starts on %s while the container of task %s writes to its volume", t.Id, m.id, id)
		}
	}
}

// noteUnreported marks the containers on m that only a report could show, because a restore has dropped their tasks.
func (w *world) noteUnreported(m *machine) {
	for id, c := range m.containers {
		if _, known := w.Store.Read().Tasks.Get(id); !known {
			c.unreported = true
		}
	}
}

// leftNoTrace reports whether the swarm has no reason to suspect c: it has neither its task, nor a report, nor a claim
// to its volumes that a restore has put in doubt.
func (w *world) leftNoTrace(m *machine, c *container) bool {
	inDoubt := func(claim *skep.VolumeClaim) bool {
		ofSlot := claims.SlotName(claim)+"." == c.slot && claim.Hostname == m.name && claim.State != skep.VolumeClaim_LEFT_BEHIND
		return ofSlot && claims.FromBackup(claim)
	}
	return c.unreported && !slices.ContainsFunc(claims.List(w.Store.Read()), inDoubt)
}

// hasUnheardRival reports whether v, whose own machine sends no reports, has a namesake on a machine that has been cut off
// since a restore. If that one turns out to be the later copy, either may have new writes, and the operator must choose.
func (w *world) hasUnheardRival(v *volume) bool {
	if w.reports(v.machine) {
		return false
	}
	x := claims.NewIndex(w.Store.Read())
	return slices.ContainsFunc(w.machines, func(m *machine) bool {
		return m.cut && m.volumes[v.name] != nil && x.Inventory(m.id).GetReport() == nil
	})
}
