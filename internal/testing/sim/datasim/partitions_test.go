package datasim

import (
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/health/explain"
)

func TestSeedsWithPartitions(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		if err := RunWithPartitions(seed, *steps); err != nil {
			t.Errorf("to repeat it: go test ./internal/testing/sim/datasim -run TestSeedsWithPartitions -first %d -seeds 1 -steps %d\n%v",
				seed, *steps, err)
		}
	}
}

func TestPartitionSeedsThatFoundFaults(t *testing.T) {
	t.Parallel()
	for name, seed := range map[string]uint64{
		"a prepared task waits if the reports end in a restored swarm":          7001123,
		"a task without a claim waits for that of a removed service":            8000882,
		"a task from a backup claims nothing before the nodes report":           8000464,
		"a machine that joins after a claim was settled leaves its copy behind": 17986227860546,
		"the old report of a rebuilt machine makes no copy ambiguous":           17986307680561,
		"a second restore remembers that a task has used a copy in doubt":       836,
	} {
		if err := RunWithPartitions(seed, 150); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// expectEarlierWriter checks that db does not start while little time passes, and why. It then lets it start.
func (s scene) expectEarlierWriter(explanation string) {
	s.t.Helper()
	s.work()
	s.Wait(5 * time.Second)
	for range 4 {
		s.work()
	}
	snapshot := s.Store.Read()
	svc, _ := snapshot.Services.Named("db")
	waiting := explain.NotRunning(snapshot, svc)
	if len(waiting) == 0 {
		s.t.Fatalf("want db to wait:\n%s", s.Text())
	}
	e := explain.New(s.Now(), snapshot).Task(waiting[0])
	if got := e.Verdict + " " + e.Next; !strings.Contains(got, explanation) {
		s.t.Fatalf("got %q, want %q:\n%s", got, explanation, s.Text())
	}
	s.expectOn("db", s.a)
}

func TestOneWriter(t *testing.T) {
	t.Parallel()
	const stopFirstTask = "run 'docker stop db.1.t1' on a"
	for name, swarmdUp := range map[string]bool{"with reports": true, "without reports": false} {
		partition := func(during func(scene)) func(scene) {
			return func(s scene) {
				s.a.stopsSlowly = true
				s.cutOff(s.a, true)
				s.quiesce()
				during(s)
				s.quiesce()
				s.a.swarmdUp = swarmdUp
				s.cutOff(s.a, false)
				s.expectEarlierWriter(stopFirstTask)
			}
		}
		moveScene(t, "a drain during a partition, "+name, "local-data=hold", partition(func(s scene) {
			s.set(s.a, "drain")
			s.set(s.a, "active")
		}))
		moveScene(t, "a service that is created again after a day, "+name, "local-data=hold", partition(func(s scene) {
			s.removeService("db")
			s.quiesce()
			s.Wait(25 * time.Hour)
			s.quiesce()
			s.deploy("db", "local=data local-data=hold")
		}))
	}

	restore := func(s scene) {
		s.takeBackup()
		s.deploy("db", "image=2")
		s.quiesce()
		s.a.stopsSlowly = true
		s.restore(s.backups[0])
	}
	moveScene(t, "a task that a restore has dropped", "local-data=hold", func(s scene) {
		restore(s)
		s.work()
		s.expectEarlierWriter("task t2 may still write to volume data")
	})
	moveScene(t, "a restore after which the reports stop", "local-data=hold", func(s scene) {
		s.b.swarmdUp = false
		restore(s)
		s.ask(s.a)
		s.deliver(s.a)
		s.a.swarmdUp = false
		s.work()
		s.expectEarlierWriter("The task waits 10s more")
	})

	moveScene(t, "a container that outlasts its task holds a staged one", "local-data=hold", func(s scene) {
		s.a.stopsSlowly = true
		s.deploy("db", "image=2")
		s.work()
		s.work()
		s.Report(s, "t1", api.TaskState_FAILED)
		s.expectEarlierWriter(stopFirstTask)
	})
	moveScene(t, "a crash loop without tracked data asks for no report", "", func(s scene) {
		s.deploy("web", "bind=/srv/web constraint=node.hostname==a")
		crashing := s.task("web")
		before := claims.NewIndex(s.Store.Read()).Inventory(s.a.id).Requested
		s.a.containers[crashing.Id].running = false
		s.quiesce()
		if after := claims.NewIndex(s.Store.Read()).Inventory(s.a.id).Requested; after != before {
			s.t.Fatalf("got %d requests:\n%s", after-before, s.Text())
		}
	})
	moveScene(t, "a report from before the stop delays nothing", "local-data=hold", func(s scene) {
		s.deploy("db", "image=2")
		s.work()
		s.work()
		s.settle()
		if i := claims.NewIndex(s.Store.Read()).Inventory(s.a.id); i.Answered >= i.Requested {
			s.t.Fatalf("want a request for a new report, got %v:\n%s", i, s.Text())
		}
	})
}
