package datasim

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/data/inventory/inventorynode"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/vfs"
	"skep/model"
	"skep/store"
)

// machine is a paired engine with its disk. It keeps its name and address when it joins again.
type machine struct {
	name  string
	joins int
	// id is the node ID of the engine, which a restored swarm may not have.
	id            string
	up, swarmdUp  bool
	disk          *vfs.Mem
	volumes       map[string]*volume
	containers    map[string]*container // by task ID
	answer        *answer               // taken, and not yet recorded
	lastAskFailed bool
	// full makes the copies of a move fail.
	full bool
	// refusesExchange makes the exchange of a restore fail, as a container outside the swarm does.
	refusesExchange bool
	// hangs makes every request of a move or a restore time out, while the node stays up.
	hangs bool
	// omitsIDs makes its swarmd reply to a move or a restore as an older release does.
	omitsIDs bool
	// cut is set during a partition between the machine and the managers.
	cut bool
	// stopsSlowly makes its containers run for their whole stop grace period.
	stopsSlowly bool
	// hidesWrites makes its swarmd report no provisional volume as written. Only a planted defect sets it.
	hidesWrites bool
	// searchesSlowly means that its volumes are too large for a report to show a first write in time.
	searchesSlowly bool
	// images holds those that its engine has pulled.
	images map[string]bool
}

// volume is one copy of some data.
type volume struct {
	name    string
	machine *machine // nil once it is gone
	deleted bool     // by the operator, and not with its disk
	writes  map[int]bool
	// outdatedFor holds the slots whose data a move has copied from here, until something else decides about the volume.
	outdatedFor []slot
}

// hasWritesBeyond reports whether v has a write that other lacks.
func (v *volume) hasWritesBeyond(other *volume) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(v.writes)), func(write int) bool { return !other.writes[write] })
}

type container struct {
	volumes []*volume
	running bool
	// slot is its name without the ID of its task, such as "db.1.".
	slot string
	// killAt is the end of its grace period if it is being stopped slowly.
	killAt time.Time
	// unreported is set once a request for a report has failed while the swarm lacked its task.
	unreported bool
}

// answer is a report on its way to the leader. report is nil if the swarmd did not answer.
type answer struct {
	request claims.Request
	report  *skep.VolumeReport
	// shows holds the data that was in the volumes.
	shows []*datum
}

func mountpoint(volume string) string { return path.Join("/volumes", volume, "_data") }

// withID adds the ID of a volume that has received a copy to the IDs of a reply.
func (m *machine) withID(ids map[string]string, volume string) map[string]string {
	if m.omitsIDs {
		return nil
	}
	all := map[string]string{volume: volumerecord.EnsureID(m.disk, mountpoint(volume))}
	maps.Copy(all, ids)
	return all
}

func (m *machine) swarmdID() string { return m.id + "d" }

// connected reports whether the engine of m is a member, runs and reaches the managers.
func (w *world) connected(m *machine) bool {
	_, member := w.Store.Read().Nodes.Get(m.id)
	return member && m.up && !m.cut
}

func (w *world) reports(m *machine) bool { return w.connected(m) && m.swarmdUp }

// join adds m to the swarm under new IDs. Its earlier nodes stay, and are down.
func (w *world) join(m *machine) {
	w.noteLateJoin(m)
	m.joins++
	m.id, m.up, m.swarmdUp, m.answer = fmt.Sprint(m.name, m.joins), true, true, nil
	m.containers, m.cut = map[string]*container{}, false
	w.draw("node %s host=%s addr=%s", m.id, m.name, m.name)
	w.draw("node %s host=%s runtime=process", m.swarmdID(), m.name)
	w.Do(w, func(tx *store.Tx) error {
		engine, _ := tx.Nodes.Get(m.id)
		swarmd, _ := tx.Nodes.Get(m.swarmdID())
		if err := tx.Update(pair.WithRecord(engine, pair.Record{Swarmd: swarmd.Id})); err != nil {
			return err
		}
		return tx.Update(pair.WithRecord(swarmd, pair.Record{Engine: engine.Id}))
	})
	w.updateStatuses()
}

// updateStatuses does the work of the dispatcher.
func (w *world) updateStatuses() {
	ready := map[string]bool{}
	for _, m := range w.machines {
		ready[m.id] = m.up && !m.cut
		ready[m.swarmdID()] = ready[m.id] && m.swarmdUp
		w.stopSlowly(m) // a session begins with the assignments
	}
	for n := range w.Store.Read().Nodes.All() {
		status := &api.NodeStatus{State: api.NodeStatus_DOWN, Addr: state.NodeName(n)}
		if ready[n.Id] {
			status.State = api.NodeStatus_READY
		}
		if status.State != n.Status.State {
			n = model.Shallow(n)
			n.Status = status
			w.Do(w, func(tx *store.Tx) error { return tx.Update(n) })
		}
	}
}

// power turns a machine on or off. Its containers do not survive.
func (w *world) power(m *machine, on bool) {
	if m.up = on; !on {
		m.answer = nil
		for _, c := range m.containers {
			c.running = false
		}
	}
	w.updateStatuses()
}

func crashAll(m *machine) {
	for _, c := range m.containers {
		c.running = false
	}
}

// volumeOn returns a volume, which the engine creates without a word if it is missing.
func (w *world) volumeOn(m *machine, name string) *volume {
	if m.volumes[name] == nil {
		m.volumes[name] = &volume{name: name, machine: m, writes: map[int]bool{}}
		w.must(m.disk.MkdirAll(mountpoint(name), 0o700))
	}
	return m.volumes[name]
}

// deleteVolume removes a volume unless a container has it.
func (w *world) deleteVolume(m *machine, name string) {
	v := m.volumes[name]
	for _, c := range m.containers {
		if slices.Contains(c.volumes, v) {
			return
		}
	}
	if v != nil {
		w.noteDeletion(m)
		v.machine, v.deleted = nil, true
		delete(m.volumes, name)
		w.must(m.disk.RemoveAll(path.Dir(mountpoint(name))))
	}
}

// rebuild gives a machine an empty disk, and joins it again.
func (w *world) rebuild(m *machine) {
	for _, v := range m.volumes {
		v.machine = nil
	}
	m.disk, m.volumes, m.images = vfs.NewMem(), map[string]*volume{}, map[string]bool{}
	w.join(m)
}

// runEngine advances each task of a machine by one state.
func (w *world) runEngine(m *machine) {
	if !w.connected(m) {
		return
	}
	w.stopSlowly(m)
	s := w.Store.Read()
	maps.DeleteFunc(m.containers, func(id string, c *container) bool {
		t, _ := s.Tasks.Get(id)
		return t.GetNodeId() != m.id && !c.stopping()
	})
	for _, t := range slices.SortedFunc(s.TasksOn(m.id), model.ByCreation) {
		if next := w.advance(m, t); next > t.Status.State {
			w.Report(w, t.Id, next)
		}
	}
}

// advance acts on a task, and returns the state to report.
func (w *world) advance(m *machine, t *api.Task) api.TaskState {
	c, desired := m.containers[t.Id], state.DesiredOnNode(t)
	switch observed := t.Status.State; {
	case observed < api.TaskState_ASSIGNED, c.stopping():
	case model.Terminal(observed):
		delete(m.containers, t.Id)
	case desired > api.TaskState_COMPLETE:
		delete(m.containers, t.Id)
		return api.TaskState_SHUTDOWN
	case observed < api.TaskState_READY && w.registryFails && !m.images[t.Spec.GetContainer().GetImage()]:
		return api.TaskState_REJECTED
	case observed < api.TaskState_READY:
		m.images[t.Spec.GetContainer().GetImage()] = true
		c = &container{slot: strings.TrimSuffix(model.TaskName(t), t.Id)}
		for _, mount := range t.Spec.GetContainer().GetMounts() {
			c.volumes = append(c.volumes, w.volumeOn(m, anonymous.SourceInSlot(mount, t.Slot)))
		}
		m.containers[t.Id] = c
		return api.TaskState_READY
	case c == nil || observed == api.TaskState_RUNNING && !c.running:
		delete(m.containers, t.Id)
		return api.TaskState_FAILED
	case observed == api.TaskState_RUNNING && desired == api.TaskState_COMPLETE:
		delete(m.containers, t.Id)
		return api.TaskState_COMPLETE
	case observed == api.TaskState_READY && desired >= api.TaskState_RUNNING:
		c.running = true
		w.checkOneWriter(m, t, c)
		w.checkProjectStart(m, t, c)
		w.checkUploadsAtStart(t, c)
		w.restorer.started(t, c)
		w.started(t, c)
		return api.TaskState_RUNNING
	}
	return t.Status.State
}

// ask takes the inventory of a machine as the collector would, and leaves the answer on its way.
func (w *world) ask(m *machine) {
	if !w.connected(m) || m.answer != nil {
		return
	}
	s := w.Store.Read()
	n, _ := s.Nodes.Get(m.id)
	m.answer = &answer{request: claims.NewIndex(s).Request(s, n)}
	if !m.swarmdUp {
		return
	}
	w.stopSlowly(m)
	var volumes []volumerecord.Volume
	for _, name := range slices.Sorted(maps.Keys(m.volumes)) {
		if path.IsAbs(name) {
			continue
		}
		findsWrite := len(m.volumes[name].writes) > 0 && !m.hidesWrites && !m.searchesSlowly
		reported := &skep.ReportedVolume{Name: name, Written: imagevolume.IsProvisional(name) && findsWrite}
		for _, id := range slices.Sorted(maps.Keys(m.containers)) {
			if c := m.containers[id]; c.running && slices.Contains(c.volumes, m.volumes[name]) {
				reported.TaskIds = append(reported.TaskIds, id)
			}
		}
		volumes = append(volumes, volumerecord.Volume{Reported: reported, Mountpoint: mountpoint(name)})
	}
	m.answer.report, m.answer.shows = inventorynode.Take(m.disk, volumes, m.answer.request.Stamps), w.dataOn(m)
	inventorynode.Fill(m.answer.report, &skep.VolumeReport{
		MoveRecords: w.moveRecords(m, m.answer.request.Stamps),
		Containers:  m.reportedContainers(),
	})
}

// deliver records the answer that is on its way.
func (w *world) deliver(m *machine) {
	a := m.answer
	if m.answer = nil; a == nil {
		return
	}
	w.Do(w, func(tx *store.Tx) error {
		if a.report == nil {
			w.noteUnreported(m)
			return a.request.RecordFailure(tx, "its swarmd is down")
		}
		return a.request.Record(tx, a.report)
	})
	m.lastAskFailed, w.unsettled = a.report == nil, true
	if len(w.restorer.snapshots) > 0 {
		w.restorer.observeDiscards(w.Store.Read()) // the loops may replace such a claim at once
	}
	for _, d := range w.dataOn(m) {
		if slices.Contains(a.shows, d) {
			d.reported, d.forgotten, d.engine = true, false, m.id
		}
	}
}
