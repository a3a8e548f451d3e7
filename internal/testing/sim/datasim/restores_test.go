package datasim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/service/pin"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

func TestSeedsWithBackups(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		if err := RunWithBackups(seed, *steps); err != nil {
			t.Errorf("to repeat it: go test ./internal/testing/sim/datasim -run TestSeedsWithBackups -first %d -seeds 1 -steps %d\n%v",
				seed, *steps, err)
		}
	}
}

func TestSeedsThatFoundFaults(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]uint64{
		"a confirmed volume keeps its identity":                        2033,
		"a replica does not get another's data when its own is taken":  2087,
		"a restored swarm waits for a report after its backups resume": 5228,
		"the original volume does not take a job's restored identity":  4319,
		"the original volume does not take another replica's identity": 5487,
		"a move keeps the identity of an earlier copy":                 4100,
		"a service keeps the identity of a job's restored volume":      4519,
		"replicas with different data on one node have no default":     5077,
		"the order of backups after a failover gives no default":       8366,
		"a restore without a claim leaves the identity in place":       6591,
		"a slot gets new data after its volume was discarded":          2914,
		"a slot that has left a job's data gets it back":               6626,
		"a volume that replaces a restored one is other data":          2158,
		"a volume that replaces a moved one is other data":             6664,
		"a surviving task does not outrank a later copy":               3741,
		"a job asks new nodes before it follows its own claim":         20843,
		"a replica that has left shared data gets no default":          20938,
		"a forgotten failover leaves a record":                         6001443,
		"a restore for another replica keeps a record":                 7000782,
		"a restored swarm asks about data that it does not know":       7001946,
		"a clone keeps its identity when the original is lost":         8000914,
		"an older report does not contradict a restored volume":        9001247,
		"data that another replica has left is no default":             10001194,
		"replicas that fail over together have no default":             11000312,
		"a restore keeps its replicas when a new node goes down":       11001787,
		"an undo names the data that it could not put back":            12001419,
		"a superseded copy that returns does not take the identity":    13001149,
		"a job's copy gives its identity to the restored one":          13001476,
		"a move ends the record of a superseded copy that is gone":     14000190,
		"a mark keeps an earlier copy apart in a restored swarm":       14001276,
		"a slot asks new nodes before it follows a job":                1879,
	} {
		if err := RunWithBackups(seed, 150); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// restoreScene runs a test in which db has its data on a, and has written to it since the only backup.
func restoreScene(t *testing.T, name, options string, run func(scene)) {
	moveScene(t, name, options, func(s scene) {
		s.restorer.saveAll()
		s.deploy("db", "image=later")
		s.expectOn("db", s.a)
		run(s)
	})
}

func (s scene) mustRestore(request *skep.PlanVolumeRestoresRequest) {
	s.t.Helper()
	if obstacles := s.restorer.start(request); obstacles != "" {
		s.t.Fatal(obstacles)
	}
}

func (s scene) restoreTo(m *machine) {
	s.t.Helper()
	s.mustRestore(&skep.PlanVolumeRestoresRequest{Name: "data", To: m.id})
}

func (s scene) lastRestore() *skep.VolumeRestore {
	restores := collection.VolumeRestores().All(s.Store.Read())
	return restores[len(restores)-1]
}

// advanceRestoreTo takes small steps until the restore is in a phase.
func (s scene) advanceRestoreTo(phase skep.VolumeRestore_Phase) {
	var steps []func()
	for _, m := range s.machines {
		steps = append(steps, s.mover.work, func() { s.runEngine(m) }, s.mover.work, s.mover.work, func() { s.ask(m); s.deliver(m) })
	}
	for i := 0; ; i++ {
		if s.settle(); s.lastRestore().Phase == phase {
			return
		}
		if steps[i%len(steps)](); i > 100 {
			s.Fatalf("the restore never reaches %v: %v", phase, s.lastRestore())
		}
	}
}

// expectRestored checks that db runs on m, with the first snapshot and without the write that followed it.
func (s scene) expectRestored(m *machine) {
	s.t.Helper()
	s.awaitRestores()
	s.expectOn("db", m)
	if writes := m.volumes["data"].writes; !s.lastRestore().Restored || !writes[1] || writes[2] {
		s.t.Errorf("db has the writes %v after %v", writes, s.lastRestore())
	}
}

func (s scene) expectUnchanged() {
	s.t.Helper()
	s.awaitRestores()
	s.expectOn("db", s.a)
	if r := s.lastRestore(); r.Restored || r.Failure == "" || !s.a.volumes["data"].writes[2] {
		s.t.Errorf("db has the writes %v after %v", s.a.volumes["data"].writes, r)
	}
}

func TestRestores(t *testing.T) {
	t.Parallel()
	all, byName := &skep.PlanVolumeRestoresRequest{}, &skep.PlanVolumeRestoresRequest{Name: "data"}
	failOver := func(s scene, from, to *machine) {
		s.power(from, false)
		s.expectOn("db", to)
		s.restorer.saveAll()
	}
	for _, policy := range []string{"hold", "move"} {
		for _, renamed := range []bool{false, true} {
			restoreScene(t, fmt.Sprint("all machines are lost ", policy, " ", renamed), "local-data="+policy, func(s scene) {
				s.loseAllMachines(s.backups[0], renamed)
				s.a.swarmdUp = false // its engine joins first
				s.updateStatuses()
				s.quiesce()
				s.a.swarmdUp = true
				s.updateStatuses()
				s.quiesce()
				s.mustRestore(all)
				s.expectRestored(s.a)
			})
		}
	}
	restoreScene(t, "a pinned service follows its data", "local-data=hold constraint=node.id==a1", func(s scene) {
		s.Wait(time.Minute)
		s.quiesce()
		before, _ := s.Store.Read().Services.Named("db")
		s.power(s.a, false)
		s.mustRestore(all)
		s.expectRestored(s.b)
		after, _ := s.Store.Read().Services.Named("db")
		keepsTarget := proto.Equal(after.PreviousSpec.Task, pin.Moved(before.PreviousSpec.Task, s.a.id, s.b.id))
		if !keepsTarget || !proto.Equal(after.UpdateStatus, before.UpdateStatus) {
			s.t.Errorf("the restore was an update from %v to %v", before, after)
		}
	})
	restoreScene(t, "a pinned service follows while its update is paused", "local-data=hold constraint=node.id==a1", func(s scene) {
		s.must(s.Store.Update(s.t.Context(), func(tx *store.Tx) error {
			db, _ := tx.Services.Named("db")
			db = model.Shallow(db)
			db.UpdateStatus, _ = model.Paused(db)
			return tx.Update(db)
		}))
		s.restoreTo(s.b)
		s.expectRestored(s.b)
	})
	restoreScene(t, "after a failover", "", func(s scene) {
		failOver(s, s.a, s.b)
		if got := s.restorer.start(all); !strings.Contains(got, "'swarmctl volume restore data'") {
			s.t.Errorf("a restore of all lost data says %q", got)
		}
		s.mustRestore(byName)
		s.expectRestored(s.b)
	})
	restoreScene(t, "after a failover and a return", "", func(s scene) {
		failOver(s, s.a, s.b)
		s.power(s.a, true)
		failOver(s, s.b, s.a)
		s.restorer.snapshots = s.restorer.snapshots[1:] // as the retention does
		s.mustRestore(byName)
		s.awaitRestores()
		if !s.a.volumes["data"].writes[2] {
			s.t.Error("db has lost its data")
		}
	})
	restoreScene(t, "after a failover to the copy that a move has left", "", func(s scene) {
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		write := s.writes
		s.restorer.saveAll()
		failOver(s, s.b, s.a)
		s.mustRestore(byName)
		s.awaitRestores()
		if !s.a.volumes["data"].writes[write] {
			s.t.Error("the outdated copy was restored")
		}
	})
	restoreScene(t, "a second move with a service that has come since the first", "", func(s scene) {
		s.must(s.moveTo(s.b))
		s.quiesce()
		s.deploy("admin", "local=data")
		s.expectOn("admin", s.b)
		s.must(s.moveTo(s.a))
		if s.expectOn("db", s.a); identityOn(s.Store.Read(), "data", s.a.id) != s.restorer.snapshots[0].DataId {
			s.t.Error("the data has another identity")
		}
	})
	restoreScene(t, "a service comes to the data during the fetch", "", func(s scene) {
		s.restoreTo(s.a)
		s.deploy("admin", "local=data")
		s.settle()
		s.ask(s.a)
		s.deliver(s.a)
		s.expectUnchanged()
	})
	restoreScene(t, "the lost machine joins again", "local-data=hold", func(s scene) {
		s.power(s.a, false)
		s.mustRestore(all)
		s.join(s.a)
		for range 6 {
			s.settle()
			s.ask(s.a)
			s.deliver(s.a)
			s.runEngine(s.a)
		}
		s.expectRestored(s.b)
	})
	restoreScene(t, "a deploy adds a volume", "local-data=hold", func(s scene) {
		s.restoreTo(s.b)
		s.deploy("db", "local=logs")
		for range 6 {
			s.settle()
			for _, m := range s.machines {
				s.ask(m)
				s.deliver(m)
				s.runEngine(m)
			}
		}
		s.expectUnchanged()
	})
	restoreScene(t, "the destination is removed during the exchange", "local-data=hold", func(s scene) {
		s.restoreTo(s.a)
		s.advanceRestoreTo(skep.VolumeRestore_EXCHANGING)
		s.mover.loseReply = true
		s.mover.work()
		s.join(s.a)
		s.removeLostNodes()
		s.awaitRestores()
	})
	for name, lose := range map[string]func(scene){
		"its volume was deleted": func(s scene) { s.deleteVolume(s.a, "data") },
		"its node is lost":       func(s scene) { s.power(s.a, false) },
	} {
		restoreScene(t, "before a removed service is deployed again, and "+name, "local-data=hold", func(s scene) {
			s.removeService("db")
			s.quiesce()
			lose(s)
			s.quiesce()
			s.mustRestore(byName)
			if s.awaitRestores(); s.lastRestore().Failure != "" {
				s.t.Error(s.lastRestore().Failure)
			}
			s.deploy("db", "local=data local-data=hold")
			s.expectRestored(s.machineOf(s.lastRestore().To.NodeId))
		})
	}
	restoreScene(t, "one command cancels the restores of all replicas", "local-data=hold", func(s scene) {
		s.deploy("db", "replicas=2")
		s.quiesce()
		s.restorer.saveAll()
		s.loseAllMachines(s.backups[1], true)
		s.quiesce()
		s.mustRestore(all)
		if s.must(s.restorer.cancel("data")); len(s.restorer.attempts) != 2 || s.restoring() {
			s.t.Errorf("got %v", collection.VolumeRestores().All(s.Store.Read()))
		}
	})
}

func TestClaimHasTheIDOfTheVolumeThatReceivedTheData(t *testing.T) {
	t.Parallel()
	for name, bring := range map[string]func(scene){
		"move":    func(s scene) { s.must(s.moveTo(s.b)); s.advanceTo(skep.VolumeMove_CONFIRMING) },
		"restore": func(s scene) { s.restoreTo(s.b); s.advanceRestoreTo(skep.VolumeRestore_CONFIRMING) },
	} {
		restoreScene(t, name+", then the volume is created again", "local-data=hold", func(s scene) {
			bring(s)
			s.deleteVolume(s.b, "data")
			s.volumeOn(s.b, "data")
			s.quiesce()
			s.Wait(time.Hour)
			s.expectWait("db", "volume data on node b was created again")
		})
		restoreScene(t, name+" to an older node", "local-data=hold", func(s scene) {
			s.b.omitsIDs = true
			bring(s)
			s.expectOn("db", s.b)
			s.expectClaims("db.1 b VERIFIED", "db.1 a left")
		})
	}
}
