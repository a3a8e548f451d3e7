package datasim

import (
	"context"
	"maps"
	"slices"

	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
)

// This file has the part of a machine in a restore.

var errStorage = model.Errorf(model.Precondition, "the storage does not answer")

func (rs *restorer) ask(_ context.Context, to pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
	w := rs.w
	m, err := w.mover.reach(to)
	if err != nil {
		return nil, err
	}
	r, reply := message.GetBackup(), &skep.NodeBackupReply{}
	a := rs.attempts[r.RestoreId]
	if r.Action == skep.NodeBackupRequest_FETCH && m.full {
		return nil, model.Errorf(model.Precondition, "its disk is full")
	}
	if r.Action == skep.NodeBackupRequest_FETCH && w.storageFails {
		return nil, errStorage
	}
	if r.Action == skep.NodeBackupRequest_EXCHANGE && (rs.inUse(a, m) || m.refusesExchange && !a.exchanged()) {
		return nil, model.Errorf(model.Precondition, "a container writes to it")
	}
	if r.Action == skep.NodeBackupRequest_UNDO && m.omitsIDs {
		return nil, model.Errorf(model.Unimplemented, "its swarmd does not know this step")
	}
	for _, d := range r.Data {
		switch s := a.stages[d.Name]; {
		case r.Action == skep.NodeBackupRequest_UNDO && s.in != nil && s.in.machine == m:
			if err := rs.undo(s); err != nil {
				return nil, err
			}
		case r.Action == skep.NodeBackupRequest_FETCH && s == nil:
			w.writes++
			s = &stage{writes: map[int]bool{w.writes: true}, marker: w.writes}
			maps.Copy(s.writes, rs.contents[d.Snapshot.GetId()])
			a.stages[d.Name] = s
		case r.Action == skep.NodeBackupRequest_EXCHANGE && s.in == nil:
			rs.exchange(a, s, w.volumeOn(m, d.Name))
		}
		cleans := r.Action == skep.NodeBackupRequest_CLEAN || r.Action == skep.NodeBackupRequest_UNDO
		if s := a.stages[d.Name]; cleans && s != nil && s.replaced {
			reply.Replaced = append(reply.Replaced, d.Name+"-replaced")
		}
		if r.Action == skep.NodeBackupRequest_EXCHANGE && a.stages[d.Name].in == m.volumes[d.Name] {
			reply.VolumeIds = m.withID(reply.VolumeIds, d.Name)
		}
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Backup{Backup: reply}}, w.mover.outcome()
}

// inUse reports whether a container has a volume that is yet to be exchanged. That must not be a task of the swarm.
func (rs *restorer) inUse(a *attempt, m *machine) (used bool) {
	for name, s := range a.stages {
		for id, c := range m.containers {
			if s.in != nil || !c.running || !slices.Contains(c.volumes, m.volumes[name]) {
				continue
			}
			if t, _ := rs.w.Store.Read().Tasks.Get(id); t.GetNodeId() == m.id && model.HoldsResources(t.Status.State) {
				rs.w.Fatalf("task %s still runs when %s is exchanged", id, name)
			}
			used = true
		}
	}
	return used
}

func (rs *restorer) exchange(a *attempt, s *stage, v *volume) {
	w := rs.w
	for _, at := range w.slots() {
		d := w.data[at]
		_, exists := w.Store.Read().Services.Named(at.service)
		known := exists && d.reported && !d.forgotten
		if d.in == v && known && !slices.Contains(a.slots, at) {
			w.Fatalf("a restore for %v replaces the current copy of %v", a.slots, at)
		}
		if d.in == v {
			delete(w.data, at)
		}
	}
	s.former = v.writes
	s.in, s.replaced, v.writes = v, len(v.writes) > 0, maps.Clone(s.writes)
}

// undo takes an exchange back, which must lose no write.
func (rs *restorer) undo(s *stage) error {
	v := s.in
	if v.inUse() {
		return model.Errorf(model.Precondition, "a container writes to it")
	}
	if !maps.Equal(v.writes, s.writes) && v.writes[s.marker] {
		rs.w.Fatalf("a restore takes back volume %s, which has had writes since the exchange", v.name)
	}
	if !v.writes[s.marker] { // something else has replaced the data since
		return nil
	}
	v.writes, s.in, s.replaced = s.former, nil, false
	if len(v.writes) == 0 {
		rs.w.deleteVolume(v.machine, v.name)
	}
	return nil
}

// exchanged reports whether the restore has put any of its data in place.
func (a *attempt) exchanged() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(a.stages)), func(s *stage) bool { return s.in != nil })
}
