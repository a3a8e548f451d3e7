package fencing

import (
	"errors"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func held() state.EndedContainer {
	return state.EndedContainer{BlocksSlot: true, Held: true, StoppedAt: endedAt()}
}

// dockerStop ends "old" as 'docker stop' does.
func (s *swarm) dockerStop() {
	s.wait(time.Second) // the replacement is the later task
	s.set(func() { s.stopped, s.byClient = true, true })
	s.end(api.TaskState_FAILED, true)
}

func (s *swarm) edit(id string, change func(*api.Task)) {
	t := model.Shallow(s.task(id))
	change(t)
	s.write(func(tx *store.Tx) error { return tx.Update(t) })
}

func TestReplicaStaysStoppedUntilDockerStartsIt(t *testing.T) {
	t.Parallel()
	inSwarm(t, nil, func(t *testing.T, s *swarm) {
		s.dockerStop()
		s.expect(held(), &skep.EndedTask{})
		if state.Crashes(s.task("new")) != 0 {
			t.Error("the stop counts as a crash")
		}

		// Neither a new leader nor a swarmd that is down and then has forgotten the stop ends the hold.
		s.lead()
		s.after(func() { s.failure = errors.New("its swarmd is down") })
		s.after(func() { s.failure, s.stopped, s.byClient = nil, false, false })
		s.wait(time.Hour)
		s.expect(held(), &skep.EndedTask{})

		s.after(func() { s.runs = true })
		s.expect(state.EndedContainer{BlocksSlot: true, RunsAgain: true, StoppedAt: endedAt()}, lockAndStop())
		s.after(func() { s.runs = false })
		s.expect(state.EndedContainer{StoppedAt: endedAt()}, lockAndStop())
		if !s.wasRestarted() {
			t.Error("health would warn")
		}
	})
}

func TestHoldEndsWithAStartOrAnUpdate(t *testing.T) {
	t.Parallel()
	for name, release := range map[string]func(*swarm){
		"start": func(s *swarm) {
			if err := EndHolds(s.t.Context(), s.store, "db"); err != nil {
				s.t.Fatal(err)
			}
		},
		"update": func(s *swarm) {
			s.create(newTask("newer", api.TaskState_READY))
			s.edit("new", func(t *api.Task) { state.SetStopped(t, state.Stop{Code: state.StopUpdated}) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inSwarm(t, nil, func(_ *testing.T, s *swarm) {
				s.dockerStop()
				release(s)
				s.wait(time.Millisecond)
				s.expect(state.EndedContainer{}, lockAndStop())
			})
		})
	}
}

func TestHoldOutlastsAnOutageUntilTheSlotGetsAnotherNode(t *testing.T) {
	t.Parallel()
	inSwarm(t, nil, func(t *testing.T, s *swarm) {
		s.dockerStop()
		s.write(func(tx *store.Tx) error {
			n, _ := tx.Nodes.Get("engine")
			n = model.Shallow(n)
			n.Status = &api.NodeStatus{State: api.NodeStatus_DOWN}
			return tx.Update(n)
		})
		s.edit("new", func(t *api.Task) { state.SetStopped(t, state.Stop{Code: state.StopNodeDown}) })
		pending := newTask("newer", api.TaskState_READY)
		pending.NodeId, pending.Status.State = "", api.TaskState_PENDING
		s.create(pending)
		if s.wait(time.Hour); !Held(s.task("old")) {
			t.Fatal("the outage has ended the hold")
		}
		s.edit("newer", func(t *api.Task) { t.NodeId = "other" })
		if s.wait(time.Second); Held(s.task("old")) {
			t.Error("the hold prevents a failover")
		}
	})
}

func TestRestartOfTheEngineDiscardsTheTaskThatWaits(t *testing.T) {
	t.Parallel()
	inSwarm(t, nil, func(t *testing.T, s *swarm) {
		s.dockerStop()
		if err := EndHoldsAfterRestart(t.Context(), s.store, "engine"); err != nil {
			t.Fatal(err)
		}
		if Held(s.task("old")) || isLive(s.task("new")) {
			t.Errorf("the tasks are %v and %v", s.task("old"), s.task("new"))
		}
	})
}

func TestOnlyAReplicaWithDataIsHeld(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*api.Task){
		"no data": func(t *api.Task) { t.Spec.GetContainer().Mounts = nil },
		"job":     func(t *api.Task) { t.JobIteration = &api.Version{} },
		"ordered": func(t *api.Task) { state.SetStopped(t, state.Stop{Code: state.StopEngineRestarted}) },
	} {
		inSwarm(t, edit, func(t *testing.T, s *swarm) {
			s.dockerStop()
			if c := state.EndedContainerOf(s.task("old")); c.Held || c.BlocksSlot {
				t.Errorf("%s: the record is %+v", name, c)
			}
		})
	}
}
