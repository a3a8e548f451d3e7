package pairingserver

import (
	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// setRecord returns the writes that replace n's record.
func setRecord(s *store.Snapshot, n *api.Node, record pair.Record) []store.Object {
	record.Images = imagesOf(s, n, record)
	return append(stopStaleTasks(s, n, record), pair.WithRecord(n, record))
}

// unlinkPartner returns the writes that clear the record of n's partner, if it has one.
func unlinkPartner(s *store.Snapshot, n *api.Node) []store.Object {
	if !pair.MachineOf(s.Nodes.Get, n).Paired() {
		return nil
	}
	partner, _ := s.Nodes.Get(pair.PartnerID(n))
	return setRecord(s, partner, pair.Record{})
}

// stopStaleTasks returns the writes that stop the tasks whose Docker socket mount is
// wrong once engine has the record next.
func stopStaleTasks(s *store.Snapshot, engine *api.Node, next pair.Record) []store.Object {
	before, after := pair.RecordOf(engine).Redirect, next.Redirect
	reason := state.StopSocketRecreated
	switch {
	case before == after:
		return nil
	case before.To == "":
		reason = state.StopSocketRedirected
	case after.To == "":
		reason = state.StopSocketRestored
	}
	var writes []store.Object
	for t := range s.TasksOn(engine.GetId()) {
		active := model.Wanted(t.GetDesiredState()) && model.HoldsResources(t.GetStatus().GetState())
		if active && before.SocketFor(t) != after.SocketFor(t) {
			t = model.Shallow(t)
			state.SetStopped(t, state.Stop{Code: reason})
			writes = append(writes, t)
		}
	}
	return writes
}
