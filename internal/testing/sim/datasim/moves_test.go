package datasim

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/store/collection"
)

// moveScene runs a test in which db has its data on a, and b is free.
func moveScene(t *testing.T, name, options string, run func(scene)) {
	twoMachineScene(t, name, func(s scene) {
		s.draw("node %s availability=pause", s.b.id)
		s.deploy("db", "local=data "+options)
		s.expectOn("db", s.a)
		s.draw("node %s availability=active", s.b.id)
		run(s)
	})
}

func twoMachineScene(t *testing.T, name string, run func(scene)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		defer func() {
			switch reason := recover().(type) {
			case nil:
			case violation:
				t.Fatal(reason.error)
			default:
				panic(reason)
			}
		}()
		w := newWorld(1, 2)
		run(scene{world: w, t: t, a: w.machines[0], b: w.machines[1]})
	})
}

func (s scene) moveTo(m *machine) error {
	return s.mover.start(&skep.PlanVolumeMovesRequest{Volume: "data", To: m.id})
}

func (s scene) lastMove() *skep.VolumeMove {
	moves := collection.VolumeMoves().All(s.Store.Read())
	return moves[len(moves)-1]
}

// advanceTo takes small steps until the move is in a phase.
func (s scene) advanceTo(phase skep.VolumeMove_Phase) {
	steps := []func(){
		s.mover.work, func() { s.runEngine(s.a) }, func() { s.runEngine(s.b) }, func() { s.ask(s.b); s.deliver(s.b) },
		func() { s.ask(s.a); s.deliver(s.a) },
	}
	for i := 0; ; i++ {
		if s.settle(); s.lastMove().Phase == phase {
			return
		}
		if steps[i%len(steps)](); i > 100 {
			s.Fatalf("the move never reaches %v: %v", phase, s.lastMove())
		}
	}
}

// expectOneCopy checks that db runs with all of its writes, and that a second copy is known to be outdated.
func (s scene) expectOneCopy(on *machine, write int) {
	s.t.Helper()
	s.expectOn("db", on)
	s.mover.checkEnded()
	if !on.volumes["data"].writes[write] {
		s.t.Errorf("db has lost its data:\n%s", s.Text())
	}
	for _, m := range s.machines {
		if m != on && m.volumes["data"] != nil && claims.OutdatedCopy(claims.List(s.Store.Read()), "data", m.id) == nil {
			s.t.Errorf("%s has a second copy:\n%s", m.id, s.Text())
		}
	}
}

func TestMoves(t *testing.T) {
	t.Parallel()
	moveScene(t, "there and back, whatever the restart policy", "restart=none", func(s scene) {
		for _, to := range []*machine{s.b, s.a} {
			write := s.writes
			s.must(s.moveTo(to))
			s.expectOneCopy(to, write)
		}
		if s.mover.discard("data", s.a) == nil {
			s.t.Error("the current copy was discarded")
		}
		s.must(s.mover.discard("data", s.b))
		s.expectClaims("db.1 a VERIFIED")
	})
	moveScene(t, "a backup from before the move", "local-data=hold", func(s scene) {
		s.takeBackup()
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		s.power(s.a, false)
		s.power(s.a, true)
		s.restore(s.backups[0])
		s.expectOn("db", s.b)
	})
	moveScene(t, "the last copy is not discarded", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		s.rebuild(s.b)
		if s.quiesce(); s.mover.discard("data", s.a) == nil {
			s.t.Error("the last copy was discarded")
		}
	})
	for _, policy := range []string{"hold", "move"} {
		moveScene(t, "the last copy outlasts an empty start under "+policy, "local-data="+policy, func(s scene) {
			s.must(s.moveTo(s.b))
			s.expectOn("db", s.b)
			s.set(s.a, "pause")
			s.rebuild(s.b)
			s.quiesce()
			s.releaseOn(s.b)
			s.expectOn("db", s.b)
			s.set(s.a, "active")
			if err := s.moveTo(s.a); err == nil || !strings.Contains(err.Error(), "has other data") {
				s.t.Errorf("got %v, but the move would replace the last copy", err)
			}
			if s.mover.discard("data", s.a) == nil {
				s.t.Error("the last copy was discarded")
			}
		})
	}
	moveScene(t, "a copy is discarded after a further move", "local-data=hold", func(s scene) {
		c := &machine{name: "c"}
		s.world.machines = append(s.machines, c)
		s.rebuild(c)
		for _, to := range []*machine{s.b, c} {
			s.must(s.moveTo(to))
			s.expectOn("db", to)
			s.deploy("db", "image="+to.name)
			s.quiesce()
		}
		s.must(s.mover.discard("data", s.a))
	})
	moveScene(t, "the way back to an outdated copy", "local-data=hold", func(s scene) {
		write := s.writes
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		s.rebuild(s.b)
		s.deploy("db", "replicas=0")
		s.quiesce()
		s.releaseOn(s.b)
		s.deploy("db", "replicas=1 constraint=node.hostname==a")
		s.expectOneCopy(s.a, write)
		s.expectClaims("db.1 a VERIFIED")
	})
	for name, restore := range map[string]bool{"": false, " in a restored swarm": true} {
		moveScene(t, "a new replica waits instead of taking the outdated copy"+name, "local-data=hold", func(s scene) {
			s.takeBackup()
			s.must(s.moveTo(s.b))
			if s.expectOn("db", s.b); restore {
				s.restore(s.backups[0])
				s.expectOn("db", s.b)
			}
			s.deploy("db", "replicas=2")
			s.expectWait("db", "volume data on node a is an outdated copy of the data of db.1")
			s.removeOutdatedCopies()
			s.expectOn("db", s.a)
		})
	}
	moveScene(t, "a new replica goes around the outdated copy", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		c := &machine{name: "c"}
		s.world.machines = append(s.machines, c)
		s.rebuild(c)
		s.deploy("db", "replicas=2")
		s.expectOn("db", c)
	})
	moveScene(t, "a global task waits until the outdated copy is discarded", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		s.deploy("agent", "mode=global local=data constraint=node.hostname==a")
		if t := s.task("agent"); t.Status.State != api.TaskState_PENDING || !strings.Contains(t.Status.Err, "outdated copy") {
			s.t.Fatalf("want the agent to wait:\n%s", s.Text())
		}
		s.must(s.mover.discard("data", s.a))
		s.expectOn("agent", s.a)
	})
	moveScene(t, "the copy is kept if the source is pruned", "local-data=hold", func(s scene) {
		write := s.writes
		s.must(s.moveTo(s.b))
		s.advanceTo(skep.VolumeMove_SWITCHING)
		s.mover.work()
		clear(s.a.containers)
		s.deleteVolume(s.a, "data")
		s.ask(s.a)
		s.deliver(s.a)
		if s.quiesce(); s.b.volumes["data"] == nil || !s.b.volumes["data"].writes[write] {
			s.t.Errorf("the last copy was deleted:\n%s", s.Text())
		}
		if failure := s.lastMove().Failure; !strings.Contains(failure, "is kept on node b") {
			s.t.Errorf("got the failure %q", failure)
		}
	})
	moveScene(t, "a job takes its other volume along", "local-data=hold", func(s scene) {
		s.deploy("backup", "mode=job:1 local=data local=dumps")
		s.expectOn("backup", s.a)
		s.must(s.mover.start(&skep.PlanVolumeMovesRequest{From: s.a.id}))
		s.expectOn("db", s.b)
		n, _ := s.Store.Read().Nodes.Get(s.a.id)
		if s.b.volumes["dumps"] == nil || n.Spec.Availability != api.NodeSpec_DRAIN {
			s.t.Errorf("want dumps on b, and a drained:\n%s", s.Text())
		}
	})
	moveScene(t, "a drain whose move fails", "", func(s scene) {
		s.must(s.mover.start(&skep.PlanVolumeMovesRequest{From: s.a.id}))
		s.advanceTo(skep.VolumeMove_VERIFYING)
		s.b.full = true
		s.expectOneCopy(s.a, s.writes)
	})
	moveScene(t, "a deploy that adds a volume", "local-data=hold", func(s scene) {
		write := s.writes
		s.must(s.moveTo(s.b))
		s.deploy("db", "local=data local=logs")
		for range 5 {
			s.settle()
			for _, m := range s.machines {
				s.runEngine(m)
				s.ask(m)
				s.deliver(m)
			}
		}
		s.expectOneCopy(s.a, write)
	})
	for _, phase := range []skep.VolumeMove_Phase{skep.VolumeMove_COPYING, skep.VolumeMove_VERIFYING, skep.VolumeMove_STARTING} {
		moveScene(t, "both swarmds stall in "+phase.String(), "local-data=hold", func(s scene) {
			write := s.writes
			s.must(s.moveTo(s.b))
			s.advanceTo(phase)
			for _, up := range []bool{false, true} {
				s.a.swarmdUp, s.b.swarmdUp = up, up
				s.updateStatuses()
				for range 10 {
					s.settle()
					s.mover.work()
				}
			}
			s.expectOneCopy(s.b, write)
			if failure := s.lastMove().Failure; failure != "" {
				s.t.Error(failure)
			}
		})
	}
	moveScene(t, "the cleanup waits for a destination that is down", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.must(s.mover.cancel("data"))
		s.settle()
		s.power(s.b, false)
		s.quiesce()
		s.power(s.b, true)
		s.expectOneCopy(s.a, s.writes)
	})
	moveScene(t, "an update that hold refuses", "local-data=hold constraint=node.hostname==a", func(s scene) {
		write := s.writes
		s.deploy("db", "constraint=none constraint=node.hostname==b update.failure=pause")
		s.quiesce()
		db, _ := s.Store.Read().Services.Named("db")
		if message := db.GetUpdateStatus().GetMessage(); !strings.Contains(message, "'swarmctl volume move data --from a --to NODE'") {
			s.t.Errorf("got the message %q", message)
		}
		if err := s.moveTo(s.b); err == nil || !strings.Contains(err.Error(), "the update of service db is paused") {
			s.t.Fatalf("got %v, but the task would restart with its old constraint", err)
		}
		s.deploy("db", "constraint=none")
		s.quiesce()
		s.must(s.moveTo(s.b))
		s.expectOneCopy(s.b, write)
	})
	moveScene(t, "an update whose task is prepared on the source", "local-data=hold", func(s scene) {
		write := s.writes
		s.must(s.moveTo(s.b))
		s.deploy("db", "image=2")
		s.settle()
		s.ask(s.a)
		s.deliver(s.a)
		s.settle()
		if prepared := slices.Collect(s.Store.Read().TasksOn(s.a.id)); len(prepared) != 2 {
			s.t.Fatalf("want two tasks on a:\n%s", s.Text())
		}
		s.advanceTo(skep.VolumeMove_STOPPING)
		s.expectOneCopy(s.b, write)
		if db, _ := s.Store.Read().Services.Named("db"); db.GetUpdateStatus().GetState() != api.UpdateStatus_COMPLETED {
			s.t.Errorf("the update has not completed:\n%s", s.Text())
		}
	})
	for obstacle, arrange := range map[string]func(scene){
		"does not meet the constraints": func(s scene) { s.deploy("db", "constraint=node.hostname==a") },
		"bind mount /srv":               func(s scene) { s.deploy("db", "local=data bind=/srv") },
		"has other data":                func(s scene) { s.volumeOn(s.b, "data").writes[-1] = true },
		"swarmd on node b is down":      func(s scene) { s.b.swarmdUp = false; s.updateStatuses() },
		"takes no new tasks":            func(s scene) { s.draw("node %s availability=drain", s.b.id) },
		"global service":                func(s scene) { s.deploy("agent", "mode=global local=data") },
	} {
		moveScene(t, obstacle, "local-data=hold", func(s scene) {
			arrange(s)
			s.quiesce()
			if err := s.moveTo(s.b); err == nil || !strings.Contains(err.Error(), obstacle) {
				s.t.Errorf("got %v", err)
			}
		})
	}
}
