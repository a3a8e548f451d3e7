package datasim

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const dataFolder, siteFolder = "/shop/data", "/shop/site"

// addToShop adds a service to the project shop. One with a folder is pinned to a, as by a deploy there.
func (s scene) addToShop(name string, replicas uint64, mounts ...*api.Mount) {
	labels := map[string]string{model.StackLabel: "shop", state.ComposeLabel: "true", state.LocalDataLabel: "hold"}
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "shop_" + name, Labels: labels},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "image", Mounts: mounts}}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: replicas}},
	}
	record := &skep.ServiceMounts{Stack: "shop", Service: "shop_" + name}
	for _, m := range mounts {
		if relative, isBelow := strings.CutPrefix(m.Source, "/shop/"); isBelow {
			record.Paths = append(record.Paths, &skep.ProjectPath{Name: relative, Source: m.Source})
			record.Pin = &skep.NodePin{NodeId: s.a.id, Reason: skep.NodePin_FOLDER}
		}
		if path.IsAbs(m.Source) {
			s.volumeOn(s.a, m.Source).writes[-1] = true
		}
	}
	if record.Pin != nil {
		pin.Add(spec.Task, s.a.id)
	}
	s.Do(s, func(tx *store.Tx) error {
		if err := collection.ServiceMounts().Put(tx, record); err != nil {
			return err
		}
		return tx.Create(&api.Service{Id: name, Spec: spec, SpecVersion: &api.Version{}})
	})
}

func readOnly(source string) *api.Mount {
	return &api.Mount{Type: api.Mount_BIND, Source: source, Readonly: true}
}

// shopScene runs a test in which the project shop is on a, and b is free. db has a folder, cache a volume, site reads a
// folder, and worker has no data.
func shopScene(t *testing.T, name string, run func(scene)) {
	twoMachineScene(t, name, func(s scene) {
		s.losesNothing = true
		s.draw("node %s availability=pause", s.b.id)
		s.addToShop("db", 1, claims.Bind(dataFolder))
		s.addToShop("cache", 1, &api.Mount{Type: api.Mount_VOLUME, Source: "data"})
		s.addToShop("site", 1, readOnly(siteFolder))
		s.addToShop("worker", 1)
		s.expectShopOn(s.a)
		s.draw("node %s availability=active", s.b.id)
		run(s)
	})
}

func (s scene) moveShopTo(m *machine) error {
	s.Wait(time.Second)
	return s.mover.start(&skep.PlanVolumeMovesRequest{Stack: "shop", To: m.id})
}

func (s scene) expectShopOn(m *machine) {
	s.t.Helper()
	for _, name := range []string{"db", "cache", "site", "worker"} {
		s.expectOn("shop_"+name, m)
	}
	s.mover.checkEnded()
}

func (s scene) setShopStopped(stopped bool) {
	for svc := range s.Store.Read().Services.All() {
		svc = model.Shallow(svc)
		svc.Spec = state.WithStackStopped(svc.Spec, stopped)
		s.Do(s, func(tx *store.Tx) error { return tx.Update(svc) })
	}
	s.quiesce()
}

func (s scene) expectObstacle(err error, want string) {
	s.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		s.t.Errorf("got %v, want %q", err, want)
	}
}

func TestStackMoveWithAFaultInEachPhase(t *testing.T) {
	t.Parallel()
	faults := operationFaults()
	faults["a deploy"] = operationFault{apply: func(o trial) { o.deploy("shop_db", "image=2") }}
	faults["the stack is stopped and started"] = operationFault{apply: func(o trial) { o.setShopStopped(true); o.setShopStopped(false) }}
	faults["another operation is requested"] = operationFault{apply: func(o trial) {
		before := o.lastMove().Id
		for _, to := range o.machines {
			_, _ = o.moveTo(to), o.moveShopTo(to) // a stack that is on that node already is no error
		}
		if o.lastMove().Id != before {
			o.t.Error("it has begun")
		}
	}}
	delete(faults, "a removal and a deploy")
	for name, fault := range faults {
		for _, p := range subjects()[0].phases {
			for _, back := range []bool{false, true} {
				shopScene(t, fmt.Sprint(name, " in ", p.name, ", back: ", back), func(s scene) {
					if back {
						s.must(s.moveShopTo(s.b))
						s.expectShopOn(s.b)
						s.a, s.b = s.b, s.a
					}
					s.must(s.moveShopTo(s.b))
					p.reach(s)
					fault.apply(trial{scene: s, to: s.b})
					givenUp := p.phase <= fault.move
					if !givenUp {
						s.expectShopOn(s.b)
						return
					}
					s.expectShopOn(s.a)
					if s.b.full = false; name != "the swarm is restored" { // which leaves the copies where they are
						s.must(s.moveShopTo(s.b))
						s.expectShopOn(s.b)
					}
				})
			}
		}
	}
}

func TestSwarmRestoredFromBeforeAStackMove(t *testing.T) {
	t.Parallel()
	moveAfterBackup := func(s scene) {
		s.takeBackup()
		s.must(s.moveShopTo(s.b))
		s.expectShopOn(s.b)
		s.Wait(48 * time.Hour)
		s.quiesce()
	}
	expectDataOn := func(s scene, m *machine) {
		s.t.Helper()
		for _, name := range []string{"db", "cache", "site"} {
			s.expectOn("shop_"+name, m)
		}
	}
	shopScene(t, "on the survivor", func(s scene) {
		moveAfterBackup(s)
		s.power(s.a, false)
		s.restore(s.backups[0])
		s.expectShopOn(s.b)
		s.power(s.a, true)
		s.expectShopOn(s.b)
		s.deleteVolume(s.a, "data") // a move replaces no volume of which the swarm has no record
		s.must(s.moveShopTo(s.a))
		s.expectShopOn(s.a)
	})
	shopScene(t, "nothing counts as left behind on a machine whose swarmd is gone", func(s scene) {
		moveAfterBackup(s)
		s.power(s.a, false)
		s.restore(s.backups[0])
		s.draw("remove node %s", s.a.swarmdID())
		expectDataOn(s, s.b)
		s.expectClaims("shop_db.1 b VERIFIED", "shop_cache.1 b VERIFIED")
	})
	shopScene(t, "on the old machine, which waits for the new one", func(s scene) {
		moveAfterBackup(s)
		s.power(s.b, false)
		s.restore(s.backups[0])
		s.expectWait("shop_db", "bind mount /shop/data on node a is outdated, and node b has not reported the later copy")
		s.power(s.b, true)
		expectDataOn(s, s.b)
	})
	shopScene(t, "with a machine that has joined since", func(s scene) {
		moveAfterBackup(s)
		s.restore(s.backups[0])
		s.join(s.b)
		expectDataOn(s, s.b)
	})
	shopScene(t, "after a move back", func(s scene) {
		moveAfterBackup(s)
		s.takeBackup()
		s.must(s.moveShopTo(s.a))
		s.expectShopOn(s.a)
		for _, b := range slices.Backward(s.backups) {
			s.restore(b)
			expectDataOn(s, s.a)
		}
	})
	for _, p := range subjects()[0].phases {
		shopScene(t, "from a backup in "+p.name, func(s scene) {
			s.must(s.moveShopTo(s.b))
			p.reach(s)
			s.takeBackup()
			s.expectShopOn(s.b)
			s.restore(s.backups[0])
			expectDataOn(s, s.b)
		})
	}
	for _, newMachineIsUp := range []bool{true, false} {
		shopScene(t, fmt.Sprint("after a copy by hand, with the new machine up: ", newMachineIsUp), func(s scene) {
			s.takeBackup()
			s.setShopStopped(true)
			s.volumeOn(s.b, dataFolder).writes = maps.Clone(s.a.volumes[dataFolder].writes)
			s.release(func(c *skep.VolumeClaim) bool { return c.Volume == dataFolder })
			s.must(s.moveShopTo(s.b))
			s.quiesce()
			s.setShopStopped(false)
			s.expectShopOn(s.b)
			s.power(s.b, newMachineIsUp)
			s.restore(s.backups[0])
			s.quiesce()
			s.power(s.b, true)
			expectDataOn(s, s.b)
		})
	}
	shopScene(t, "the operator returns to the outdated copy", func(s scene) {
		moveAfterBackup(s)
		s.power(s.b, false)
		s.restore(s.backups[0])
		s.quiesce()
		s.losesNothing = false
		s.must(s.confirm(dataFolder, s.a))
		s.expectOn("shop_db", s.a)
	})
}

func TestStackMoves(t *testing.T) {
	t.Parallel()
	shopScene(t, "a stopped project stays stopped", func(s scene) {
		s.setShopStopped(true)
		writes := s.writes
		s.must(s.moveShopTo(s.b))
		if s.quiesce(); s.writes != writes || s.lastMove().Failure != "" {
			s.t.Errorf("got %v:\n%s", s.lastMove(), s.Text())
		}
		s.setShopStopped(false)
		s.expectShopOn(s.b)
	})
	shopScene(t, "each service stops once, and replicas without data stay spread", func(s scene) {
		s.addToShop("web", 2)
		s.quiesce()
		before := s.Store.Read()
		s.must(s.moveShopTo(s.b))
		s.expectShopOn(s.b)
		added := map[string]int{}
		for t := range s.Store.Read().Tasks.All() {
			if _, existed := before.Tasks.Get(t.Id); !existed && t.NodeId != "" {
				added[t.ServiceId]++
			}
		}
		if got := fmt.Sprint(added); got != "map[cache:1 db:1 site:1 worker:1]" || s.lastMove().Failure != "" {
			s.t.Errorf("got the new tasks %s after %v", got, s.lastMove())
		}
	})
	shopScene(t, "a second run has nothing to move", func(s scene) {
		for range 2 {
			s.must(s.moveShopTo(s.b))
			s.expectShopOn(s.b)
		}
		if moves := collection.VolumeMoves().All(s.Store.Read()); len(moves) != 1 {
			s.t.Errorf("got the moves %v", moves)
		}
	})
	shopScene(t, "a read-only folder replaces the copy of an earlier move, but never the checkout", func(s scene) {
		checkout := s.a.volumes[siteFolder]
		for edit, to := range []*machine{s.b, s.a, s.b, s.a} {
			if to == s.b {
				checkout.writes[-2-edit] = true
			}
			s.must(s.moveShopTo(to))
			s.expectShopOn(to)
			s.Wait(48 * time.Hour)
			s.quiesce()
		}
		if s.a.volumes[siteFolder] != checkout {
			s.t.Error("a move has replaced the checkout's folder")
		}
	})
	shopScene(t, "it gathers data from several machines", func(s scene) {
		c := &machine{name: "c"}
		s.world.machines = append(s.machines, c)
		s.rebuild(c)
		s.must(s.moveTo(c))
		s.expectOn("shop_cache", c)
		s.expectOn("shop_worker", s.a)
		s.must(s.moveShopTo(s.b))
		s.expectShopOn(s.b)
	})
	shopScene(t, "a drain takes folders and the services that use their host", func(s scene) {
		s.addToShop("player", 1, readOnly("/srv/media"))
		s.expectOn("shop_player", s.a)
		drain := &skep.PlanVolumeMovesRequest{From: s.a.id}
		s.expectObstacle(s.mover.start(drain), "bind mount /srv/media is not copied, and node b lacks it")
		s.volumeOn(s.b, "/srv/media").writes[-1] = true
		s.must(s.mover.start(drain))
		s.expectShopOn(s.b)
		s.expectOn("shop_player", s.b)
	})
	shopScene(t, "a released claim does not come back", func(s scene) {
		s.must(s.moveShopTo(s.b))
		s.expectShopOn(s.b)
		s.setShopStopped(true)
		s.release(func(c *skep.VolumeClaim) bool { return c.Volume == dataFolder })
		s.quiesce()
		if slices.ContainsFunc(claims.List(s.Store.Read()), func(c *skep.VolumeClaim) bool { return c.Volume == dataFolder }) {
			s.t.Errorf("got the claims %v", claims.List(s.Store.Read()))
		}
	})
	shopScene(t, "a new service does not start on the outdated folder", func(s scene) {
		s.must(s.moveShopTo(s.b))
		s.expectShopOn(s.b)
		s.addToShop("late", 1, claims.Bind(dataFolder))
		s.expectWait("shop_late", "bind mount /shop/data on node a is an outdated copy")
	})
	shopScene(t, "a deploy that has read the former pin ends the move", func(s scene) {
		deploy := func(phase skep.StackDeploy_Phase) {
			s.Do(s, func(tx *store.Tx) error {
				return collection.Deploys().Put(tx, &skep.StackDeploy{Id: "d", Stack: "shop", Phase: phase})
			})
		}
		deploy(skep.StackDeploy_WRITING)
		s.must(s.moveShopTo(s.b))
		if s.quiesce(); s.lastMove().Phase != skep.VolumeMove_COPYING {
			s.t.Fatalf("got %v during a deploy", s.lastMove())
		}
		deploy(skep.StackDeploy_ENDED)
		s.advanceTo(skep.VolumeMove_SWITCHING)
		deploy(skep.StackDeploy_WRITING)
		s.expectShopOn(s.a)
	})
	shopScene(t, "a folder that is added meanwhile ends the move", func(s scene) {
		s.must(s.moveShopTo(s.b))
		s.addToShop("late", 1, readOnly("/shop/conf"))
		s.expectShopOn(s.a)
	})
	shopScene(t, "a service that is removed meanwhile ends the move", func(s scene) {
		s.must(s.moveShopTo(s.b))
		s.removeService("shop_db")
		s.expectOn("shop_cache", s.a)
		if failure := s.lastMove().Failure; !strings.Contains(failure, "no longer use bind mount /shop/data") {
			s.t.Errorf("got the failure %q", failure)
		}
	})
	for obstacle, arrange := range map[string]func(scene){
		"node b already has files at /shop/data":    func(s scene) { s.volumeOn(s.b, dataFolder).writes[-2] = true },
		"shop_worker --constraint-rm":               func(s scene) { s.deploy("shop_worker", "constraint=node.hostname==a") },
		"service backup also mounts /shop/data/sub": func(s scene) { s.deploy("backup", "bind=/shop/data/sub constraint=node.hostname==a") },
		"service backup also mounts data":           func(s scene) { s.deploy("backup", "local=data") },
	} {
		shopScene(t, obstacle, func(s scene) {
			arrange(s)
			s.quiesce()
			s.expectObstacle(s.moveShopTo(s.b), obstacle)
		})
	}
}
