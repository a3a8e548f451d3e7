package datasim

import (
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/store"
)

type restoreRequest = skep.PlanVolumeRestoresRequest

// expectRefusal checks that a request starts nothing, and that its answer has some texts.
func (s scene) expectRefusal(request *restoreRequest, texts ...string) {
	s.t.Helper()
	got := s.restorer.start(request)
	if s.restoring() || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(got, text) }) {
		s.t.Errorf("got %q, and a restore has started: %t; want %q", got, s.restoring(), texts)
	}
}

// diverge has db fail over to b while its container keeps running on a. A restored swarm then finds both copies.
func (s scene) diverge() {
	s.takeBackup()
	s.a.up = false
	s.updateStatuses()
	s.quiesce()
	s.a.up = true
	s.restore(s.backups[len(s.backups)-1])
	s.quiesce()
}

func TestRestoreOfAmbiguousData(t *testing.T) {
	t.Parallel()
	const reason = "volume data is on node a and on node b, and either may be the current copy"
	for name, event := range map[string]func(scene){
		"both nodes are up":  func(scene) {},
		"a new leader":       func(s scene) { s.elect() },
		"its node goes down": func(s scene) { s.power(s.a, false); s.quiesce() },
	} {
		restoreScene(t, "all replaces neither copy: "+name, "", func(s scene) {
			s.diverge()
			event(s)
			s.expectRefusal(&restoreRequest{}, reason, "'swarmctl volume restore data'")
		})
		restoreScene(t, "another volume of its group waits: "+name, "", func(s scene) {
			s.deploy("db", "local=logs")
			s.quiesce()
			s.restorer.saveAll()
			s.diverge()
			event(s)
			s.expectRefusal(&restoreRequest{Name: "logs"}, reason)
			s.expectRefusal(&restoreRequest{Name: "logs", To: s.b.id}, reason)
			s.must(s.confirm("data", s.a))
			s.mustRestore(&restoreRequest{Name: "logs"})
		})
	}
	restoreScene(t, "by name", "", func(s scene) {
		s.diverge()
		s.mustRestore(&restoreRequest{Name: "data"})
		s.expectRestored(s.a)
	})
	restoreScene(t, "by name, beside a healthy replica", "", func(s scene) {
		c := &machine{name: "c"}
		s.world.machines = append(s.world.machines, c)
		s.rebuild(c)
		s.set(s.b, "pause")
		s.deploy("db", "replicas=2")
		s.quiesce()
		s.set(s.b, "active")
		s.set(c, "pause")
		s.restorer.saveAll()
		s.diverge()
		s.mustRestore(&restoreRequest{Name: "data"})
		if r := s.lastRestore(); r.To.NodeId != s.a.id {
			s.t.Errorf("got the restore %v", r)
		}
	})
	restoreScene(t, "a backup names the reason", "", func(s scene) {
		s.diverge()
		if i := coverage.Items(s.Store.Read())[0]; i.Lost() || i.Missing != reason {
			s.t.Errorf("the volume is lost: %t, with the reason %q", i.Lost(), i.Missing)
		}
	})
}

func TestRestoreOfAllWaitsForASilentNode(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(scene){
		"nothing else":     func(scene) {},
		"a new leader":     func(s scene) { s.elect() },
		"a restored swarm": func(s scene) { s.restore(s.backups[0]) },
	} {
		restoreScene(t, name, "local-data=hold", func(s scene) {
			s.a.swarmdUp = false // the machine has failed, and its engine is still ready
			event(s)
			s.expectRefusal(&restoreRequest{}, "node a is not down yet")
			s.power(s.a, false)
			s.quiesce()
			s.mustRestore(&restoreRequest{})
			s.expectRestored(s.b)
		})
	}
	restoreScene(t, "it has a later copy that the restored swarm does not know", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		s.b.swarmdUp = false
		s.restore(s.backups[0])
		s.quiesce()
		s.expectRefusal(&restoreRequest{}, "node b is not down yet")
		s.b.swarmdUp = true
		s.updateStatuses()
		s.expectOn("db", s.b)
	})
}

func TestRestoreOfAllAfterAFailover(t *testing.T) {
	t.Parallel()
	failOver := func(s scene) { s.power(s.a, false); s.expectOn("db", s.b) }
	for name, event := range map[string]func(scene){
		"the node is rebuilt":       func(s scene) { s.rebuild(s.a) },
		"the old volume is deleted": func(s scene) { s.power(s.a, true); s.quiesce(); s.deleteVolume(s.a, "data") },
	} {
		restoreScene(t, name, "", func(s scene) {
			failOver(s)
			event(s)
			s.quiesce()
			s.expectRefusal(&restoreRequest{}, "db.1 has started on node b without volume data of node a")
		})
	}
	restoreScene(t, "the old volume is still there", "", func(s scene) {
		failOver(s)
		s.power(s.a, true)
		s.quiesce()
		s.mustRestore(&restoreRequest{})
	})
	restoreScene(t, "a manager that has missed it forces a new cluster", "", func(s scene) {
		failOver(s)
		survivor := store.NewFork(s.backups[0].state, store.Config{Now: s.Now})
		s.must(claims.SwarmForced(s.t.Context(), survivor))
		s.power(s.a, true)
		s.replaceState(s.backups[0], survivor.Read())
		s.quiesce()
		s.expectOn("db", s.b)
	})
	restoreScene(t, "a restored swarm learns of it from the marks", "", func(s scene) {
		failOver(s)
		s.restore(s.backups[0])
		s.quiesce()
		s.expectRefusal(&restoreRequest{}, "db.1 has started on node b without volume data of node a")
		s.releaseOn(s.a)
		plan, err := s.restorer.server.PlanVolumeRestores(s.t.Context(), &restoreRequest{})
		s.must(err)
		if len(plan.Restores) > 0 || !strings.Contains(strings.Join(plan.Warnings, ""), "if it has started empty") {
			s.t.Errorf("got the plan %v", plan)
		}
	})
}

func TestRestoredSwarmDoesNotMissADiscardedVolume(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(scene){
		"its machine is back":   func(s scene) { s.restore(s.backups[1]) },
		"all machines are lost": func(s scene) { s.loseAllMachines(s.backups[1], true) },
	} {
		restoreScene(t, name, "local-data=hold", func(s scene) {
			s.removeService("db")
			s.quiesce()
			s.deleteVolume(s.a, "data")
			s.quiesce()
			s.takeBackup()
			event(s)
			s.quiesce()
			if s.mustRestore(&restoreRequest{}); s.restoring() {
				s.t.Errorf("got the restore %v", s.lastRestore())
			}
			s.set(s.b, "pause")
			s.deploy("db", "local=data local-data=hold")
			s.expectOn("db", s.a)
		})
	}
}

func TestDiscardedVolumeWithAnEarlierCopyIsNotMissed(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(scene){
		"nothing else":          func(scene) {},
		"the swarm is restored": func(s scene) { s.takeBackup(); s.restore(s.backups[len(s.backups)-1]) },
		"its node is removed":   func(s scene) { s.b.name = "c"; s.rebuild(s.b); s.removeLostNodes() },
		"its node is rebuilt":   func(s scene) { s.rebuild(s.b) },
	} {
		restoreScene(t, name, "local-data=hold", func(s scene) {
			s.must(s.moveTo(s.b))
			s.expectOn("db", s.b)
			s.removeService("db")
			s.quiesce()
			s.deleteVolume(s.b, "data")
			s.quiesce()
			event(s)
			s.quiesce()
			s.mustRestore(&restoreRequest{})
			s.deploy("db", "local=data local-data=hold")
			s.expectOn("db", s.b) // and not on the outdated copy
			if s.mustRestore(&restoreRequest{}); s.restoring() {
				s.t.Errorf("got the restore %v", s.lastRestore())
			}
		})
	}
}

func TestDiscardedVolumeInARestoredSwarm(t *testing.T) {
	t.Parallel()
	restoreScene(t, "it is not left behind by a later deploy", "local-data=hold", func(s scene) {
		s.removeService("db")
		s.quiesce()
		s.deleteVolume(s.a, "data")
		s.quiesce()
		s.a.name = "c"
		s.rebuild(s.a)
		s.removeLostNodes()
		s.quiesce()
		s.set(s.a, "pause")
		s.takeBackup()
		before := s.backups[len(s.backups)-1]
		s.deploy("db", "local=data local-data=hold")
		s.expectOn("db", s.b)
		s.restorer.saveAll()
		s.restore(before)
		s.quiesce()
		s.deploy("db", "local=data local-data=hold")
		s.expectOn("db", s.b)
		s.mustRestore(&restoreRequest{})
	})
	restoreScene(t, "no report has followed the removal of its service", "local-data=hold", func(s scene) {
		s.deploy("db", "replicas=0")
		s.quiesce()
		s.deleteVolume(s.a, "data")
		s.quiesce()
		s.removeService("db")
		s.settle()
		s.takeBackup()
		s.restore(s.backups[len(s.backups)-1])
		s.quiesce()
		s.mustRestore(&restoreRequest{})
	})
}

func TestRestoreOfAllNamesTheVolumeOfARemovedService(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(scene){
		"its node is removed":   func(s scene) { s.a.name = "c"; s.rebuild(s.a); s.removeLostNodes() },
		"its node is rebuilt":   func(s scene) { s.rebuild(s.a) },
		"all machines are lost": func(s scene) { s.takeBackup(); s.loseAllMachines(s.backups[len(s.backups)-1], false) },
	} {
		lose := func(s scene) {
			s.removeService("db")
			s.quiesce()
			event(s)
			s.quiesce()
			s.expectRefusal(&restoreRequest{}, "volume data of the removed service db is lost", "'swarmctl volume restore data'")
		}
		restoreScene(t, "restored: "+name, "local-data=hold", func(s scene) {
			lose(s)
			s.restoreTo(s.b)
			s.awaitRestores()
			s.mustRestore(&restoreRequest{})
			s.deploy("db", "local=data local-data=hold")
			s.expectRestored(s.b)
		})
		restoreScene(t, "released: "+name, "local-data=hold", func(s scene) {
			lose(s)
			s.release(func(*skep.VolumeClaim) bool { return true })
			s.mustRestore(&restoreRequest{})
		})
	}
	restoreScene(t, "the advice spares the volume of another replica", "local-data=hold", func(s scene) {
		s.deploy("db", "replicas=2")
		s.quiesce()
		s.removeService("db")
		s.quiesce()
		s.rebuild(s.a)
		s.quiesce()
		s.expectRefusal(&restoreRequest{}, "is lost from node a", "--as NAME'")
	})
}

func TestRestoreOfAllNamesARunningRestore(t *testing.T) {
	t.Parallel()
	for _, phase := range []skep.VolumeRestore_Phase{skep.VolumeRestore_FETCHING, skep.VolumeRestore_STARTING} {
		restoreScene(t, phase.String(), "local-data=hold", func(s scene) {
			s.power(s.a, false)
			s.quiesce()
			s.mustRestore(&restoreRequest{})
			s.advanceRestoreTo(phase)
			s.elect()
			if got := s.restorer.start(&restoreRequest{}); strings.Count(got, "volume data is being restored already") != 1 {
				s.t.Errorf("got %q", got)
			}
			s.expectRestored(s.b)
			s.mustRestore(&restoreRequest{})
		})
	}
}
