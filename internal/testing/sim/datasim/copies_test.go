package datasim

import (
	"context"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/inventory/inventorynode"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/health/explain"
	"skep/internal/health/healthreport"
)

// loss returns what the swarm says that discarding the copy on m may lose.
func (s scene) loss(m *machine) string {
	s.quiesce()
	snapshot := s.Store.Read()
	n, _ := snapshot.Nodes.Get(m.id)
	x := claims.NewIndex(snapshot)
	leftover, err := x.Leftover(snapshot, n, "data")
	s.must(err)
	return x.Loss(snapshot, leftover)
}

// discardWithLoss checks that the copy on m is deleted only once its loss is accepted.
func (s scene) discardWithLoss(m *machine, want string) {
	s.t.Helper()
	loss := s.loss(m)
	if err := s.mover.discard("data", m); err == nil || !strings.Contains(err.Error(), want) || m.volumes["data"] == nil {
		s.t.Fatalf("got %v, want a refusal that says %q", err, want)
	}
	request := &skep.DiscardVolumeCopyRequest{Volume: "data", NodeId: m.id, AcceptedLoss: loss}
	_, err := s.mover.server.DiscardVolumeCopy(context.Background(), request)
	if s.must(err); m.volumes["data"] != nil {
		s.t.Fatal("the copy is still there")
	}
}

// problems returns the health problems about local data, each as one line.
func (s scene) problems() (lines string) {
	s.quiesce()
	for _, p := range healthreport.Evaluate(healthreport.Facts{Now: s.Now(), Snapshot: s.Store.Read()}).GetProblems() {
		if strings.Contains(p.What, "volume data") {
			lines += p.What + "; " + p.Why + "; " + p.Next + "\n"
		}
	}
	return lines
}

func TestLeftoverCopies(t *testing.T) {
	t.Parallel()
	restoreScene(t, "health and explain agree about a copy that a restore has superseded", "local-data=hold", func(s scene) {
		s.restoreTo(s.b)
		s.expectRestored(s.b)
		s.deploy("reader", "mode=global local=data")
		s.quiesce()
		const advice = "copy what you need from a, then run 'swarmctl volume discard data --node a'"
		svc, _ := s.Store.Read().Services.Named("reader")
		e := explain.New(s.Now(), s.Store.Read()).Task(explain.NotRunning(s.Store.Read(), svc)[0])
		if !strings.Contains(e.Next, advice) || !strings.Contains(s.problems(), advice) {
			s.t.Errorf("explain says %q, and health %q", e.Next, s.problems())
		}
		s.removeService("reader")
		s.discardWithLoss(s.a, "those since the backup that was restored on node b")
		s.expectClaims("db.1 b VERIFIED")
		if problems := s.problems(); problems != "" {
			s.t.Error(problems)
		}
	})
	restoreScene(t, "a moved copy that is later than the restored backup", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.quiesce()
		s.rebuild(s.b)
		s.quiesce()
		request := &skep.PlanVolumeRestoresRequest{Name: "data", To: s.b.id}
		plan, err := s.restorer.server.PlanVolumeRestores(context.Background(), request)
		if s.must(err); !strings.Contains(strings.Join(plan.Warnings, ""), "node a still has volume data as it was at its move") {
			s.t.Errorf("got the warnings %q", plan.Warnings)
		}
		s.mustRestore(request)
		s.expectRestored(s.b)
		s.discardWithLoss(s.a, "may have writes that are nowhere else")
	})
	moveScene(t, "a renamed service returns to the copy that a move has left", "local-data=hold", func(s scene) {
		s.removeService("db")
		s.deploy("renamed", "local=data local-data=hold")
		s.expectOn("renamed", s.a)
		s.must(s.moveTo(s.b))
		s.expectOn("renamed", s.b)
		s.deploy("renamed", "replicas=0")
		s.set(s.b, "drain")
		s.releaseOn(s.b)
		s.deploy("renamed", "replicas=1")
		s.expectOn("renamed", s.a)
	})
	moveScene(t, "a copy that a failover has left", "", func(s scene) {
		s.failOver()
		s.discardWithLoss(s.a, "may be the only copy of what db.1 has written there")
		s.expectClaims("db.1 b VERIFIED")
	})
	moveScene(t, "a copy whose record was released", "", func(s scene) {
		s.failOver()
		s.releaseOn(s.a)
		s.discardWithLoss(s.a, "may be the only copy")
	})
	moveScene(t, "the last copy after a move", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.quiesce()
		s.rebuild(s.b)
		s.discardWithLoss(s.a, "may be the last copy")
	})
	moveScene(t, "a copy that was deleted by hand is no problem", "local-data=hold", func(s scene) {
		s.must(s.moveTo(s.b))
		s.quiesce()
		s.deleteVolume(s.a, "data")
		if problems := s.problems(); problems != "" {
			s.t.Error(problems)
		}
	})
}

func TestRenamedReplicasStayWithTheirData(t *testing.T) {
	t.Parallel()
	for name, removed := range map[string]bool{"after the old service": true, "beside the old service": false} {
		moveScene(t, name, "local-data=hold", func(s scene) {
			s.set(s.b, "pause")
			s.deploy("db", "replicas=2")
			s.quiesce()
			s.set(s.b, "active")
			if removed {
				s.removeService("db")
			}
			s.deploy("renamed", "replicas=2 local=data local-data=hold")
			s.expectClaims("db.1 a VERIFIED", "db.2 a VERIFIED", "renamed.1 a VERIFIED", "renamed.2 a VERIFIED")
		})
	}
}

func TestNothingFollowsAReplicaThatWasScaledAway(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]string{"job": "mode=job:1", "sharer": "", "renamed": ""} {
		moveScene(t, name, "local-data=hold", func(s scene) {
			s.deploy("db", "replicas=2")
			s.expectClaims("db.1 a VERIFIED", "db.2 b VERIFIED")
			s.deploy("db", "replicas=1")
			if s.quiesce(); name == "renamed" {
				s.removeService("db")
			}
			s.deploy(name, "local=data "+options)
			s.expectOn(name, s.a)
		})
	}
}

// mark gives m a volume with a mark of db.1.
func (w *world) mark(m *machine, mark *skep.VolumeMark) {
	mark.Source, mark.Service, mark.Slot = "data", "db", 1
	w.volumeOn(m, "data")
	volume := volumerecord.Volume{Reported: &skep.ReportedVolume{Name: "data"}, Mountpoint: mountpoint("data")}
	inventorynode.Take(m.disk, []volumerecord.Volume{volume}, []*skep.VolumeStamp{{Volume: "data", Mark: mark}})
}

func TestMarksOfOtherSwarms(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		swarmID string
		age     time.Duration
		own     bool
	}{
		"another swarm":                        {"other", -time.Hour, false},
		"release 0.4.0, before this swarm was": {"", time.Hour, false},
		"release 0.4.0, since this swarm is":   {"", -time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(1, 2)
			s := scene{world: w, t: t, a: w.machines[0], b: w.machines[1]}
			generation := uint64(w.Now().Add(-c.age).UnixNano())
			s.mark(s.a, &skep.VolumeMark{SwarmId: c.swarmID, Generation: generation - 1, LeftFor: "b"})
			s.mark(s.b, &skep.VolumeMark{SwarmId: c.swarmID, Generation: generation})
			if c.own {
				s.expectClaims("db.1 b VERIFIED")
			} else {
				s.expectClaims()
			}

			// The volumes are like any others without a claim, but the outdated one is not chosen.
			s.deploy("db", "local=data local-data=hold")
			s.expectOn("db", s.b)
			s.expectClaims("db.1 b VERIFIED")
			marks := claims.NewIndex(s.Store.Read()).Volume(s.b.id, "data").Record.Marks
			if len(marks) != 1 || marks[0].SwarmId == "" || marks[0].SwarmId == "other" {
				t.Errorf("want a mark that names this swarm, got %v", marks)
			}
			left := claims.NewIndex(s.Store.Read()).Volume(s.a.id, "data").Record.Marks
			if c.own && left[0].SwarmId == "" {
				t.Errorf("the mark on the outdated copy names no swarm: %v", left)
			}
			s.discardWithLoss(s.a, "may be the only copy")
		})
	}
}

func TestIdentityInARestoredSwarm(t *testing.T) {
	t.Parallel()
	// moveAndSave returns the identity of the data, which has been saved from b since the first state backup.
	moveAndSave := func(s scene) string {
		s.must(s.moveTo(s.b))
		s.expectOn("db", s.b)
		s.restorer.saveAll()
		return identityOn(s.Store.Read(), "data", s.b.id)
	}
	restoreScene(t, "the marks keep it across a forgotten move", "local-data=hold", func(s scene) {
		id := moveAndSave(s)
		s.restore(s.backups[0])
		s.expectOn("db", s.b)
		s.restorer.saveAll()
		if got := identityOn(s.Store.Read(), "data", s.b.id); got != id {
			s.t.Errorf("got the identity %s, want %s", got, id)
		}
	})
	restoreScene(t, "an earlier copy gets its own", "local-data=hold", func(s scene) {
		s.power(s.a, false)
		s.quiesce()
		s.restoreTo(s.b)
		s.expectRestored(s.b)
		s.restorer.saveAll()
		id := identityOn(s.Store.Read(), "data", s.b.id)

		s.rebuild(s.b)
		s.restore(s.backups[0])
		s.power(s.a, true)
		s.expectOn("db", s.a)
		s.restorer.saveAll()
		if identityOn(s.Store.Read(), "data", s.a.id) == id {
			s.t.Error("the earlier copy is saved as the data that went on to b")
		}
	})
}
