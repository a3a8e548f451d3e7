package orchestrator_test

import (
	"testing"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

func TestReplicaStaysStoppedThroughAnOutageOfItsNode(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "service web local=data local-data=hold")
	s.do("task t1 a RUNNING")
	s.do("task t1 FAILED")
	s.Do(t, func(tx *store.Tx) error {
		if err := tx.Create(pair.WithRecord(&api.Node{Id: "swarmd"}, pair.Record{Engine: "a"})); err != nil {
			return err
		}
		engine, _ := tx.Nodes.Get("a")
		if err := tx.Update(pair.WithRecord(engine, pair.Record{Swarmd: "swarmd"})); err != nil {
			return err
		}
		stopped, _ := tx.Tasks.Get("t1")
		stopped = model.Shallow(stopped)
		state.SetEndedContainer(stopped, state.EndedContainer{BlocksSlot: true, Held: true})
		return tx.Update(stopped)
	})
	s.Settle(t)
	s.wantDesired("t2", api.TaskState_READY)
	s.do("node a state=down")
	s.do("wait 1m")
	s.wantDesired("t3", api.TaskState_READY)
	s.do("node a state=ready")
	s.do("task t2 a SHUTDOWN")
	s.do("wait 1m")
	s.wantDesired("t3", api.TaskState_READY)

	s.Do(t, func(tx *store.Tx) error {
		released, _ := tx.Tasks.Get("t1")
		released = model.Shallow(released)
		state.SetEndedContainer(released, state.EndedContainer{})
		return tx.Update(released)
	})
	s.do("wait 1m")
	s.wantDesired("t3", api.TaskState_RUNNING)
}
