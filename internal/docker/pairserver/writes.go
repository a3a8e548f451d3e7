package pairserver

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// setRecord returns the writes that replace n's record.
func setRecord(s *store.Snapshot, n *api.Node, record pair.Record) []store.Object {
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
	reason := "swarmd recreated the Docker API socket that the task mounts"
	switch {
	case before == after:
		return nil
	case before.To == "":
		reason = "its Docker socket mount now leads to a manager"
	case after.To == "":
		reason = "its Docker socket mount no longer leads to a manager"
	}
	var writes []store.Object
	for t := range s.TasksOn(engine.GetId()) {
		active := model.Wanted(t.GetDesiredState()) && model.HoldsResources(t.GetStatus().GetState())
		if active && (before.Affects(t) || after.Affects(t)) {
			t = proto.CloneOf(t)
			proto.Merge(t, &api.Task{
				DesiredState: api.TaskState_SHUTDOWN,
				Annotations:  &api.Annotations{Labels: map[string]string{model.StoppedLabel: reason}},
			})
			writes = append(writes, t)
		}
	}
	return writes
}
