package datasim

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/health/explain"
	"skep/model"
)

func (s scene) moveDBTo(m *machine) {
	s.t.Helper()
	s.Wait(time.Second)
	s.must(s.mover.start(&skep.PlanVolumeMovesRequest{Volume: "data", To: m.id}))
	s.expectOn("db", m)
}

// restoreWithout restores the first backup. The engines of some machines return without their swarmd.
func (s scene) restoreWithout(silent ...*machine) {
	for _, m := range silent {
		m.swarmdUp = false
	}
	s.Wait(time.Second)
	s.restore(s.backups[0])
}

func (s scene) startSwarmdOn(m *machine) {
	m.swarmdUp = true
	s.updateStatuses()
}

func (s scene) expectAdvice(service, want string) {
	s.t.Helper()
	waiting := s.task(service)
	if e := explain.New(s.Now(), s.Store.Read()).Task(waiting); !strings.Contains(e.Next, want) {
		s.t.Errorf("got the explanation %v, want the advice %q", e, want)
	}
}

// movedBackScene runs a test in which db was backed up on b, and has then moved back to a and written there.
func movedBackScene(t *testing.T, name string, run func(scene)) {
	moveScene(t, name, "local-data=hold", func(s scene) {
		s.moveDBTo(s.b)
		s.restorer.saveAll()
		s.moveDBTo(s.a)
		run(s)
	})
}

func TestRestoredSwarmWaitsForTheCurrentCopy(t *testing.T) {
	t.Parallel()
	const unreported = "swarmd on node b has not reported since the swarm was restored"
	const outdated = "volume data on node b is outdated, and node a has not reported the later copy"
	movedBackScene(t, "until the machines report", func(s scene) {
		s.restoreWithout(s.a, s.b)
		s.expectWait("db", unreported)
		s.expectAdvice("db", "'swarmctl volume confirm data --node b'")
		s.Wait(30 * 24 * time.Hour)
		s.expectWait("db", unreported)
		s.startSwarmdOn(s.b)
		s.expectWait("db", outdated)
		s.expectAdvice("db", "bring back node a")
		s.startSwarmdOn(s.a)
		s.expectOn("db", s.a)
	})
	movedBackScene(t, "although its node was removed", func(s scene) {
		s.restoreWithout(s.a)
		s.draw("remove node %s", s.a.id)
		s.draw("remove node %s", s.a.swarmdID())
		s.expectWait("db", outdated)
		if obstacles := s.restorer.start(&skep.PlanVolumeRestoresRequest{}); !strings.Contains(obstacles, outdated) {
			s.t.Errorf("got %q, want a restore of all lost data to be refused", obstacles)
		}
		s.join(s.a)
		s.expectOn("db", s.a)
	})
	movedBackScene(t, "or until the operator confirms the other one", func(s scene) {
		s.restoreWithout(s.a, s.b)
		s.expectWait("db", unreported)
		s.must(s.confirm("data", s.b))
		s.expectOn("db", s.b)
		s.startSwarmdOn(s.a)
		s.startSwarmdOn(s.b)
		if problems := s.problems(); !strings.Contains(problems, "task db.1 left volume data behind on node a") {
			s.t.Errorf("want the later copy to be reported as left behind, got:\n%s", problems)
		}
		s.discardWithLoss(s.a, "may be the only copy of what db.1 has written there")
	})
	twoMachineScene(t, "of a service that the backup lacks", func(s scene) {
		s.takeBackup()
		s.startDB("hold")
		s.restoreWithout(s.a)
		s.deploy("db", "local=data local-data=hold")
		s.expectWait("db", "swarmd on node a has not reported since the swarm was restored, and that node may have the task's data")
		s.deploy("pair", "local=twin")
		s.expectAdvice("pair", "'swarmctl node update --availability pause a'")
		s.deploy("web", "")
		if s.task("web").NodeId == "" {
			s.t.Error("a service without data waits")
		}
		s.startSwarmdOn(s.a)
		s.expectOn("db", s.a)
	})
}

func TestWaitOfARestoredSwarmStopsNoTask(t *testing.T) {
	t.Parallel()
	moveScene(t, "in an update", "local-data=hold", func(s scene) {
		s.takeBackup()
		running := s.task("db")
		s.restoreWithout(s.a)
		s.deploy("db", "image=2")
		s.expectWait("db", "swarmd on node a has not reported")
		if stored, _ := s.Store.Read().Tasks.Get(running.Id); !model.Wanted(stored.DesiredState) || !s.a.containers[running.Id].running {
			s.t.Fatalf("want the task to keep running:\n%s", s.Text())
		}
		s.startSwarmdOn(s.a)
		s.expectOn("db", s.a)
	})
}

func TestStartMakesNoUnconfirmedCopyCurrent(t *testing.T) {
	t.Parallel()
	// a is off while db fails over, so its copy has no mark that names the later one.
	startOnEarlierCopy := func(s scene) {
		s.takeBackup()
		s.power(s.a, false)
		s.expectOn("db", s.b)
		s.power(s.b, false)
		s.a.up = true
		s.restoreWithout()
		s.expectOn("db", s.a)
		s.expectClaims("db.1 a VERIFIED RESTORED")
	}
	moveScene(t, "while it runs", "", func(s scene) {
		startOnEarlierCopy(s)
		running := s.task("db")
		s.power(s.b, true)
		s.expectClaims("db.1 a AMBIGUOUS RESTORED")
		if s.task("db").Id != running.Id {
			s.t.Errorf("want the task to keep running:\n%s", s.Text())
		}
		s.must(s.confirm("data", s.a))
		s.expectClaims("db.1 a VERIFIED")
		s.discardWithLoss(s.b, "may be the only copy")
	})
	moveScene(t, "unless the other node was removed, which a second restore remembers", "", func(s scene) {
		startOnEarlierCopy(s)
		s.draw("remove node %s", s.b.id)
		s.draw("remove node %s", s.b.swarmdID())
		s.expectClaims("db.1 a VERIFIED")
		s.join(s.b)
		s.expectClaims("db.1 a VERIFIED", "db.1 b left")
		s.takeBackup()
		crashAll(s.a)
		s.restore(s.backups[1])
		s.expectOn("db", s.a)
	})
	moveScene(t, "after it has stopped", "", func(s scene) {
		startOnEarlierCopy(s)
		s.deploy("db", "replicas=0")
		s.quiesce()
		s.power(s.b, true)
		s.deploy("db", "replicas=1")
		s.expectWait("db", "either may be the current copy")
		s.releaseOn(s.a)
		s.expectOn("db", s.b)
	})
}

func TestDiscardInARestoredSwarm(t *testing.T) {
	t.Parallel()
	moveScene(t, "does not ask if nothing has happened since the backup", "local-data=hold", func(s scene) {
		s.moveDBTo(s.b)
		s.takeBackup()
		s.restoreWithout()
		if loss := s.loss(s.a); loss != "" {
			s.t.Errorf("got the loss %q", loss)
		}
		s.moveDBTo(s.a)
	})
	moveScene(t, "asks if an older backup has replaced the moved data", "local-data=hold", func(s scene) {
		s.restorer.saveAll()
		s.deploy("db", "image=later")
		s.expectOn("db", s.a)
		s.moveDBTo(s.b)
		s.takeBackup()
		afterMove := s.backups[len(s.backups)-1]
		s.restoreTo(s.b)
		s.expectRestored(s.b)
		s.restore(afterMove)
		if problems := s.problems(); strings.Contains(problems, "to free the space") {
			s.t.Errorf("got the problems:\n%s", problems)
		}
		s.discardWithLoss(s.a, "cannot tell whether the current copy has all of that data")
	})
}

func TestForcedClusterFollowsAMoveThatItHasForgotten(t *testing.T) {
	t.Parallel()
	moveScene(t, "although the destination reports first", "local-data=hold", func(s scene) {
		var forgetful bytes.Buffer
		_, err := s.Store.Read().WriteTo(&forgetful)
		s.must(err)
		s.moveDBTo(s.b)
		s.Store.Follow()
		s.must(s.Store.Restore(&forgetful))
		s.elect()
		s.ask(s.b)
		s.deliver(s.b)
		s.expectOn("db", s.b)
	})
}
