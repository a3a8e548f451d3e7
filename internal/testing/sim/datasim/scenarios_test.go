package datasim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/explain"
	"skep/internal/state"
	"skep/internal/sys/vfs"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// scene is a world with the machines a and b.
type scene struct {
	*world
	t    *testing.T
	a, b *machine
}

// task returns the newest task of a service once the swarm has come to rest.
func (s scene) task(service string) *api.Task {
	s.quiesce()
	svc, _ := s.Store.Read().Services.Named(service)
	return slices.MaxFunc(slices.Collect(s.Store.Read().TasksOf(svc.Id)), model.ByCreation)
}

func (s scene) expectOn(service string, m *machine) {
	s.t.Helper()
	if t := s.task(service); t.NodeId != m.id || t.Status.State < api.TaskState_RUNNING {
		s.t.Fatalf("want %s to run on %s:\n%s", service, m.id, s.Text())
	}
}

func (s scene) expectWait(service, reason string) {
	s.t.Helper()
	if t := s.task(service); t.NodeId != "" || !strings.Contains(t.Status.Err, reason) {
		s.t.Fatalf("want %s to wait because %q:\n%s", service, reason, s.Text())
	}
}

// expectClaims compares the claims with lines such as "db.1 a VERIFIED".
func (s scene) expectClaims(want ...string) {
	s.t.Helper()
	s.quiesce()
	var got []string
	for _, c := range claims.List(s.Store.Read()) {
		text := c.Check.String()
		switch {
		case c.Lost:
			text = "lost"
		case claims.StateOf(c).Left():
			text = "left"
		case c.Doubt != skep.VolumeClaim_NONE:
			text += " " + c.Doubt.String()
		}
		got = append(got, fmt.Sprint(claims.SlotName(c), " ", c.Hostname, " ", text))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("got the claims %q, want %q", got, want)
	}
}

// startDB runs db on a.
func (s scene) startDB(policy string) {
	s.t.Helper()
	s.deploy("db", "local=data local-data="+policy)
	s.expectOn("db", s.a)
}

func (s scene) set(m *machine, availability string) {
	s.draw("node %s availability=%s", m.id, availability)
	s.quiesce()
}

// failOver moves db from a to b under the policy move.
func (s scene) failOver() {
	s.t.Helper()
	s.set(s.a, "drain")
	s.expectOn("db", s.b)
	s.set(s.a, "active")
}

func (s scene) releaseOn(m *machine) {
	s.release(func(c *skep.VolumeClaim) bool { return c.Hostname == m.name })
}

var scenarios = map[string]func(scene){
	"a deleted volume holds the task, although the stored report still has it": func(s scene) {
		s.startDB("hold")
		s.deploy("db", "replicas=0")
		s.quiesce()
		s.deleteVolume(s.a, "data")
		s.deploy("db", "replicas=1")
		s.expectWait("db", "volume data is missing on node a")
		if len(s.a.volumes)+len(s.b.volumes) > 0 {
			s.t.Error("the waiting task has created a volume")
		}
		e := explain.New(s.Now(), s.Store.Read()).Task(s.task("db"))
		if !strings.Contains(e.Verdict, "volume data") || !strings.Contains(e.Next, "'swarmctl volume release data --node a'") {
			s.t.Errorf("got the explanation %v", e)
		}
		if s.confirm("data", s.a) == nil {
			s.t.Error("confirmed a volume that is missing")
		}
		s.volumeOn(s.a, "data")
		s.expectWait("db", "was created again")
		s.must(s.confirm("data", s.a))
		s.expectOn("db", s.a)
		s.expectClaims("db.1 a VERIFIED")
	},
	"a contradiction outlasts its swarmd": func(s scene) {
		s.startDB("hold")
		s.set(s.a, "drain")
		s.deleteVolume(s.a, "data")
		s.quiesce()
		s.a.swarmdUp = false
		s.set(s.a, "active")
		s.expectWait("db", "is missing")
	},
	"without a report, a claim works and is unverified": func(s scene) {
		s.startDB("hold")
		s.a.swarmdUp = false
		s.deploy("db", "image=2")
		s.expectOn("db", s.a)
		s.expectClaims("db.1 a UNVERIFIED")
	},
	"a volume that no task has created yet is not missing": func(s scene) {
		s.deploy("db", "local=data local-data=hold")
		for range 3 {
			s.settle()
			for _, m := range s.machines {
				s.ask(m)
				s.deliver(m)
			}
		}
		s.deploy("db", "image=2")
		s.expectOn("db", s.a)
	},
	"a rebuilt machine holds the task": func(s scene) {
		s.startDB("hold")
		s.rebuild(s.a)
		s.expectWait("db", "volume data is missing on node a")
		s.removeService("db")
		s.deploy("db", "local=data local-data=hold")
		s.expectWait("db", "volume data is missing on node a")
		s.releaseOn(s.a)
		s.expectOn("db", s.a)
	},
	"under move, an empty start is reported": func(s scene) {
		s.startDB("none")
		s.set(s.b, "drain")
		s.set(s.a, "drain")
		s.deleteVolume(s.a, "data")
		s.set(s.a, "active")
		s.expectClaims("db.1 a VERIFIED", "db.1 a lost")
	},
	"so is that of an update that prepares beside a task that has ended unnoticed": func(s scene) {
		s.startDB("none")
		s.set(s.b, "drain")
		clear(s.a.containers)
		s.deleteVolume(s.a, "data")
		s.deploy("db", "image=2")
		s.settle()
		s.ask(s.a)
		s.deliver(s.a)
		s.settle()
		s.expectClaims("db.1 a VERIFIED", "db.1 a lost")
	},
	"a machine that joins again with its disk is confirmed": func(s scene) {
		s.startDB("hold")
		s.join(s.a)
		s.a.swarmdUp = false
		s.expectOn("db", s.a)
		s.expectClaims("db.1 a UNVERIFIED REJOINED")
		s.a.swarmdUp = true
		s.expectClaims("db.1 a VERIFIED")
	},
	"the volume of a removed service may be deleted": func(s scene) {
		s.startDB("hold")
		s.removeService("db")
		s.quiesce()
		s.deleteVolume(s.a, "data")
		s.startDB("hold")
		s.expectClaims("db.1 a VERIFIED")
		s.set(s.a, "drain")
		s.deleteVolume(s.a, "data")
		s.set(s.a, "active")
		s.expectWait("db", "is missing")
	},
	"once the service is back, its volume may not be deleted": func(s scene) {
		s.startDB("hold")
		s.removeService("db")
		s.deploy("db", "local=data local-data=hold replicas=0")
		s.quiesce()
		s.deleteVolume(s.a, "data")
		s.deploy("db", "replicas=1")
		s.expectWait("db", "is missing")
	},
	"a restore from before a move stays with the current copy": func(s scene) {
		s.startDB("none")
		s.takeBackup()
		s.failOver()
		s.restore(s.backups[0])
		s.expectOn("db", s.b)
		s.expectClaims("db.1 b VERIFIED", "db.1 a left")
	},
	"a restore waits while the current copy cannot be told": func(s scene) {
		s.startDB("none")
		s.takeBackup()
		s.failOver()
		s.power(s.b, false)
		s.restore(s.backups[0])
		s.expectWait("db", "volume data on node a is outdated, and node b has not reported")
		s.power(s.b, true)
		s.expectOn("db", s.b)
	},
	"a restore from before the stack finds the current copy": func(s scene) {
		s.takeBackup()
		s.startDB("none")
		s.failOver()
		s.restore(s.backups[0])
		s.deploy("db", "local=data")
		s.expectOn("db", s.b)
	},
	"after a restore, a staged task takes a recovered claim before it starts": func(s scene) {
		s.startDB("none")
		s.takeBackup()
		s.failOver()
		s.set(s.b, "drain")
		s.set(s.b, "active")
		s.restore(s.backups[0])
		s.deploy("db", "constraint=node.hostname==b")
		for range 2 { // the first reports since the restore, and those that the task then asks for
			s.settle()
			for _, m := range s.machines {
				s.ask(m)
				s.deliver(m)
			}
		}
		s.settle()
		s.runEngine(s.b)
		s.settle()
		if claimed := claims.List(s.Store.Read()); claimed[0].Hostname != "b" || len(claimed) != 2 {
			s.t.Fatalf("want a claim on b and a record on a:\n%s", s.Text())
		}
		s.expectOn("db", s.b)
	},
	"a task that was ready at the time of the backup does not take a recovered claim": func(s scene) {
		s.startDB("none")
		s.a.containers[s.task("db").Id].running = false
		s.work()
		s.work()
		s.takeBackup()
		s.quiesce()
		s.failOver()
		s.restore(s.backups[0])
		s.expectOn("db", s.b)
		s.expectClaims("db.1 b VERIFIED", "db.1 a left")
	},
	"a slot without a claim asks the nodes that have not reported before it follows a job": func(s scene) {
		s.set(s.b, "drain")
		s.deploy("backup", "mode=job:1 local=data")
		s.expectOn("backup", s.a)
		s.join(s.b)
		s.deploy("db", "local=data local-data=hold")
		s.settle()
		s.ask(s.a)
		s.deliver(s.a)
		s.settle()
		if strings.Contains(s.Text(), "db.1 claims") {
			s.t.Fatalf("want db to wait for the report of b:\n%s", s.Text())
		}
		s.expectOn("db", s.a)
	},
	"a restore cannot choose between cloned disks": func(s scene) {
		s.takeBackup()
		s.startDB("hold")
		s.volumeOn(s.b, "data")
		s.b.disk = s.a.disk.Copy()
		s.restore(s.backups[0])
		s.deploy("db", "local=data")
		s.expectWait("db", "either may be the current copy")
		s.releaseOn(s.a)
		s.expectOn("db", s.b)
	},
	"a restored claim is unconfirmed until every node has reported": func(s scene) {
		s.startDB("hold")
		s.takeBackup()
		s.b.swarmdUp = false
		s.restore(s.backups[0])
		s.expectOn("db", s.a)
		s.expectClaims("db.1 a VERIFIED RESTORED")
		s.b.swarmdUp = true
		s.expectClaims("db.1 a VERIFIED")
	},
	"a released claim does not come back": func(s scene) {
		s.startDB("none")
		s.failOver()
		s.removeService("db")
		s.quiesce()
		s.power(s.b, false)
		s.releaseOn(s.a)
		s.releaseOn(s.b)
		s.power(s.b, true)
		s.expectClaims()
	},
	"a first deploy goes to the node that has the volume": func(s scene) {
		s.quiesce()
		s.volumeOn(s.b, "data")
		s.deploy("db", "local=data")
		s.expectOn("db", s.b)
	},
	"under hold it waits for that node, until the volume is released": func(s scene) {
		s.volumeOn(s.b, "data")
		s.set(s.b, "drain")
		s.deploy("db", "local=data local-data=hold")
		s.expectWait("db", "volume data is on node b, which is drained")
		s.releaseOn(s.b)
		s.expectOn("db", s.a)
	},
	"a volume of the same name on another node is unrelated": func(s scene) {
		s.startDB("hold")
		s.volumeOn(s.b, "data")
		s.deploy("db", "image=2")
		s.expectOn("db", s.a)
		s.volumeOn(s.b, "other")
		s.deploy("pair", "local=other local-data=hold constraint=node.hostname==a")
		s.expectOn("pair", s.a)
	},
	"an upgrade adopts the volumes": func(s scene) {
		s.a.swarmdUp, s.b.swarmdUp = false, false
		s.startDB("hold")
		s.Do(s, func(tx *store.Tx) error {
			return collection.VolumeClaims().Put(tx, &skep.VolumeClaim{
				Volume: "data", Source: "data", Service: "db", Slot: 1, NodeId: s.a.id, Hostname: "a",
			})
		})
		before := s.task("db")
		s.a.swarmdUp = true
		s.expectClaims("db.1 a VERIFIED")
		if s.task("db").Id != before.Id {
			s.t.Error("the task was replaced")
		}
		s.set(s.a, "drain")
		s.deleteVolume(s.a, "data")
		s.set(s.a, "active")
		s.expectWait("db", "is missing")
	},
	"an unreadable record holds nothing": func(s scene) {
		s.startDB("hold")
		s.a.disk = vfs.NewMem()
		s.deploy("db", "image=2")
		s.expectOn("db", s.a)
		s.expectClaims("db.1 a UNVERIFIED")
	},
	"a job runs with the data of the service, or waits with it": func(s scene) {
		s.startDB("hold")
		s.deploy("backup", "mode=job:1 local=dumps")
		s.expectOn("backup", s.b)
		s.deploy("backup", "local=data")
		s.expectOn("backup", s.a)
		s.set(s.a, "drain")
		s.deploy("backup", "image=2")
		s.expectWait("backup", "volume data is on node a, which is drained")
		s.deploy("loose", "mode=job:1 local=data local-data="+string(state.LocalDataMove))
		s.expectOn("loose", s.b)
	},
	"a task keeps its room while it waits for a report": func(s scene) {
		s.draw("node %s cpu=1", s.a.id)
		s.deploy("db", "local=data local-data=hold cpu=1")
		s.expectOn("db", s.a)
		s.deploy("web", "cpu=1")
		s.quiesce()
		s.a.containers[s.task("db").Id].running = false
		s.expectOn("db", s.a)
	},
}

func TestScenarios(t *testing.T) {
	t.Parallel()
	for name, play := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(1, 2)
			defer func() {
				switch reason := recover().(type) {
				case nil:
				case violation:
					t.Errorf("%v\n%s", reason, w.Text())
				default:
					panic(reason)
				}
			}()
			play(scene{w, t, w.machines[0], w.machines[1]})
		})
	}
}

func TestTaskThatSurvivesOnAnEarlierCopy(t *testing.T) {
	t.Parallel()
	// db fails over to b while its container keeps running on a, and a restore brings that task back.
	survive := func(s scene) {
		s.takeBackup()
		s.a.up = false
		s.updateStatuses()
		s.expectOn("db", s.b)
		s.a.up = true
		s.restore(s.backups[0])
	}
	moveScene(t, "the label move keeps its copy", "local-data=move", func(s scene) {
		survive(s)
		s.expectClaims("db.1 a VERIFIED", "db.1 b left")
	})
	diverge := func(s scene) {
		s.t.Helper()
		survivor := s.task("db")
		survive(s)
		s.expectClaims("db.1 a AMBIGUOUS")
		if t := s.task("db"); t.Id != survivor.Id || !model.Wanted(t.DesiredState) {
			s.t.Fatalf("want the task to keep running:\n%s", s.Text())
		}
		s.deploy("db", "image=2")
		s.expectWait("db", "volume data is on node a and on node b, and either may be the current copy")
	}
	moveScene(t, "confirm keeps its copy", "", func(s scene) {
		diverge(s)
		s.must(s.confirm("data", s.a))
		s.expectOn("db", s.a)
	})
	moveScene(t, "release returns to the later copy", "", func(s scene) {
		diverge(s)
		s.deploy("db", "replicas=0")
		s.quiesce()
		s.releaseOn(s.a)
		s.deploy("db", "replicas=1")
		s.expectOn("db", s.b)
		s.expectClaims("db.1 b VERIFIED")
	})
}
