package datasim

import (
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
)

// exitOn has the first tasks that run on m end a second after their start, until ended holds.
func (s scene) exitOn(m *machine, tasks int, state api.TaskState, ended func() bool) {
	s.t.Helper()
	for seconds := 0; !ended(); seconds++ {
		if seconds > 150 {
			s.t.Fatal("the operation does not end")
		}
		s.Wait(time.Second)
		for t := range s.Store.Read().TasksOn(m.id) {
			if t.Status.State == api.TaskState_RUNNING && tasks > 0 {
				tasks--
				delete(m.containers, t.Id)
				s.Report(s.world, t.Id, state)
			}
		}
		for range 8 {
			s.work()
		}
	}
}

func TestTasksThatExitSoonAfterTheirStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options string
		exits   int
		state   api.TaskState
		fails   bool
	}{
		"all fail":                {exits: 1000, state: api.TaskState_FAILED, fails: true},
		"one fails for good":      {options: "restart=none", exits: 1, state: api.TaskState_FAILED, fails: true},
		"only the first fails":    {exits: 1, state: api.TaskState_FAILED},
		"a server exits with 0":   {exits: 1000, state: api.TaskState_COMPLETE, fails: true},
		"it exits with 0 once":    {exits: 1, state: api.TaskState_COMPLETE},
		"a script that runs once": {options: "restart=none", exits: 1, state: api.TaskState_COMPLETE},
		"a script that is done":   {options: "delay=1h", exits: 1, state: api.TaskState_COMPLETE},
	} {
		check := func(s scene, failure string) {
			if strings.Contains(failure, "db") != c.fails || !c.fails && failure != "" {
				s.t.Errorf("got the failure %q", failure)
			}
		}
		moveScene(t, "move: "+name, "local-data=hold "+c.options, func(s scene) {
			s.must(s.moveTo(s.b))
			s.advanceTo(skep.VolumeMove_STARTING)
			s.exitOn(s.b, c.exits, c.state, func() bool { return s.lastMove().Phase == skep.VolumeMove_ENDED })
			check(s, s.lastMove().Failure)
		})
		restoreScene(t, "restore: "+name, "local-data=hold "+c.options, func(s scene) {
			s.restoreTo(s.b)
			s.advanceRestoreTo(skep.VolumeRestore_STARTING)
			s.exitOn(s.b, c.exits, c.state, func() bool { return s.lastRestore().Phase == skep.VolumeRestore_ENDED })
			check(s, s.lastRestore().Failure)
		})
	}
}

func TestCompletedReplicaDoesNotVouchForARestoredOne(t *testing.T) {
	t.Parallel()
	restoreScene(t, "the restored one fails", "local-data=hold delay=1h", func(s scene) {
		s.deploy("db", "replicas=2")
		s.quiesce()
		s.restoreTo(s.a)
		s.advanceRestoreTo(skep.VolumeRestore_STARTING)
		began := s.Now()
		s.exitOn(s.b, 1, api.TaskState_COMPLETE, func() bool { return s.Now().After(began) })
		s.exitOn(s.a, 1, api.TaskState_FAILED, func() bool { return s.lastRestore().Phase == skep.VolumeRestore_ENDED })
		if r := s.lastRestore(); !strings.Contains(r.Failure, "db.1 failed") {
			s.t.Errorf("got the failure %q", r.Failure)
		}
	})
}

func TestUnrelatedReplicaThatWaitsIsNoFailure(t *testing.T) {
	t.Parallel()
	restoreScene(t, "its node is down", "local-data=hold", func(s scene) {
		s.deploy("db", "replicas=2")
		s.quiesce()
		s.power(s.b, false)
		s.quiesce()
		s.mustRestore(&skep.PlanVolumeRestoresRequest{Name: "data", Snapshot: s.restorer.snapshots[0].Id})
		if s.awaitRestores(); s.lastRestore().Failure != "" {
			s.t.Errorf("got the failure %q", s.lastRestore().Failure)
		}
	})
}

func TestMoveAcceptsAScriptThatExitedBefore(t *testing.T) {
	t.Parallel()
	moveScene(t, "with a short delay", "local-data=hold", func(s scene) {
		s.draw("retain 5")
		began := s.Now()
		s.exitOn(s.a, 1000, api.TaskState_COMPLETE, func() bool { return s.Now().Sub(began) > 5*time.Second })
		s.must(s.moveTo(s.b))
		s.advanceTo(skep.VolumeMove_STARTING)
		s.exitOn(s.b, 1000, api.TaskState_COMPLETE, func() bool { return s.lastMove().Phase == skep.VolumeMove_ENDED })
		if failure := s.lastMove().Failure; failure != "" {
			s.t.Errorf("got the failure %q", failure)
		}
	})
}
