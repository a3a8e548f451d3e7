package datasim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// orderScene is the project shop on a, whose services have a depends_on.
type orderScene struct {
	scene
	// events holds each "stop NAME", "exit NAME", "start NAME" and "run NAME", with the step in which it was first seen.
	events map[string]int
	step   int
	before *store.Snapshot
}

func localVolume(name string) *api.Mount { return &api.Mount{Type: api.Mount_VOLUME, Source: name} }

// withOrder runs a test in which app depends on db through a migration that has been removed. arrange adds the services.
func withOrder(t *testing.T, name string, arrange func(scene), run func(*orderScene)) {
	twoMachineScene(t, name, func(s scene) {
		s.draw("node %s availability=pause", s.b.id)
		arrange(s)
		s.quiesce()
		s.set(s.b, "active")
		content := &skep.StackContent{}
		for _, edge := range [][2]string{{"web", "app"}, {"app", "migrate"}, {"migrate", "db"}} {
			content.Services = append(content.Services, &skep.StackService{
				Spec:      &api.ServiceSpec{Annotations: &api.Annotations{Name: "shop_" + edge[0]}},
				DependsOn: []*skep.StackDependency{{Service: "shop_" + edge[1]}},
			})
		}
		s.must(revision.Add(s.t.Context(), s.Store, "shop", &skep.StackRevision{Time: timestamppb.New(s.Now())}, content))
		run(&orderScene{scene: s, events: map[string]int{}, before: s.Store.Read()})
	})
}

// shopWith returns the arrangement in which db has the volume data, and app has some mounts.
func shopWith(appMounts ...*api.Mount) func(scene) {
	return func(s scene) {
		s.addToShop("db", 1, localVolume("data"))
		s.addToShop("app", 1, appMounts...)
	}
}

// observe lets the loops act, and notes what has happened to the tasks.
func (o *orderScene) observe() {
	o.settle()
	o.step++
	note := func(event string, t *api.Task, happened bool) {
		if key := event + " " + t.ServiceId; happened && o.events[key] == 0 {
			o.events[key] = o.step
		}
	}
	for t := range o.Store.Read().Tasks.All() {
		if _, isOld := o.before.Tasks.Get(t.Id); !isOld {
			note("start", t, t.NodeId != "")
			note("run", t, t.Status.State == api.TaskState_RUNNING)
		}
	}
	for old := range o.before.Tasks.All() {
		t, exists := o.Store.Read().Tasks.Get(old.Id)
		if old.Status.State == api.TaskState_RUNNING {
			note("stop", old, !exists || !model.Wanted(t.DesiredState))
			note("exit", old, !exists || model.Terminal(t.Status.State))
		}
	}
}

// tick lets each part act once, and then a second pass.
func (o *orderScene) tick() {
	o.observe()
	o.mover.work()
	for _, m := range o.machines {
		o.observe()
		o.ask(m)
		o.deliver(m)
		o.observe()
		o.runEngine(m)
	}
	o.observe()
	o.Wait(time.Second)
}

func (o *orderScene) until(event string) {
	o.t.Helper()
	for range 100 {
		if o.observe(); o.events[event] > 0 {
			return
		}
		o.tick()
	}
	o.t.Fatalf("no %q after %v:\n%s", event, o.events, o.Text())
}

// expectOrder waits for some events, and checks that none came before its predecessor. The loops react within one step.
func (o *orderScene) expectOrder(events ...string) {
	o.t.Helper()
	for _, event := range events {
		o.until(event)
	}
	if !slices.IsSortedFunc(events, func(a, b string) int { return o.events[a] - o.events[b] }) {
		o.t.Errorf("got %v, want the order %q", o.events, events)
	}
}

func (o *orderScene) expectNo(event string) {
	o.t.Helper()
	if o.observe(); o.events[event] > 0 {
		o.t.Errorf("got %q in %v", event, o.events)
	}
}

func (o *orderScene) expectOrderlyMove() {
	o.t.Helper()
	o.expectOrder("exit app", "stop db", "run db", "start app")
	o.expectOn("shop_db", o.b)
	o.expectOn("shop_app", o.b)
	o.mover.checkEnded()
	for _, m := range collection.VolumeMoves().All(o.Store.Read()) {
		if m.Failure != "" {
			o.t.Errorf("got %v", m)
		}
	}
}

func (o *orderScene) drainWithData() {
	o.must(o.mover.start(&skep.PlanVolumeMovesRequest{From: o.a.id}))
}

func TestMovesFollowDependsOn(t *testing.T) {
	t.Parallel()
	withOrder(t, "a stack with a chain", func(s scene) { shopWith()(s); s.addToShop("web", 1) }, func(o *orderScene) {
		o.must(o.moveShopTo(o.b))
		o.expectOrder("exit web", "stop app", "run app", "start web")
		o.expectOrderlyMove()
	})
	withOrder(t, "a dependent on a third machine", shopWith(localVolume("files")), func(o *orderScene) {
		c := &machine{name: "c"}
		o.world.machines = append(o.machines, c)
		o.rebuild(c)
		o.must(o.mover.start(&skep.PlanVolumeMovesRequest{Volume: "files", To: c.id}))
		o.expectOn("shop_app", c)
		o.before, c.stopsSlowly = o.Store.Read(), true
		o.must(o.moveShopTo(o.b))
		o.expectOrderlyMove()
	})
	withOrder(t, "a volume that both mount", shopWith(localVolume("data")), func(o *orderScene) {
		o.must(o.moveTo(o.b))
		o.expectOrderlyMove()
	})
	sharesFolder := func(s scene) {
		s.addToShop("db", 1, localVolume("data"), readOnly(siteFolder))
		s.addToShop("app", 1, readOnly(siteFolder))
		s.volumeOn(s.b, siteFolder).writes[-1] = true
	}
	withOrder(t, "a volume, and a dependent whose pin follows it", sharesFolder, func(o *orderScene) {
		o.must(o.moveTo(o.b))
		o.expectOrderlyMove()
	})
	withOrder(t, "a dependent that is not moved keeps running", shopWith(), func(o *orderScene) {
		o.must(o.moveTo(o.b))
		o.expectOn("shop_db", o.b)
		o.expectNo("stop app")
	})
	withOrder(t, "a drain with a move for each", shopWith(localVolume("files")), func(o *orderScene) {
		o.a.stopsSlowly = true
		o.drainWithData()
		o.expectOrderlyMove()
	})
	withOrder(t, "a drain stops a dependent without data once the data has arrived", shopWith(), func(o *orderScene) {
		o.drainWithData()
		o.expectOrder("run db", "stop app", "run app")
	})
	withOrder(t, "a later move waits for that of the dependency", shopWith(localVolume("files")), func(o *orderScene) {
		o.a.stopsSlowly = true
		o.must(o.moveTo(o.b))
		o.until("stop db")
		o.must(o.mover.start(&skep.PlanVolumeMovesRequest{Volume: "files", To: o.b.id}))
		o.expectOrder("run db", "stop app", "run app")
	})
	withOrder(t, "a new leader at every step", shopWith(claims.Bind(dataFolder)), func(o *orderScene) {
		o.a.stopsSlowly = true
		o.must(o.moveShopTo(o.b))
		for range 40 {
			o.tick()
			trial{scene: o.scene}.elect()
		}
		o.expectOrderlyMove()
	})
}

func TestInterruptedMovesFollowDependsOn(t *testing.T) {
	t.Parallel()
	withOrder(t, "a dependent that never stops", shopWith(), func(o *orderScene) {
		o.must(o.moveShopTo(o.b))
		o.advanceTo(skep.VolumeMove_STOPPING)
		o.Wait(time.Hour)
		o.expectNo("stop db")
		listed, err := o.mover.server.ListVolumeMoves(o.t.Context(), nil)
		if o.must(err); !strings.Contains(listed.Moves[0].Waiting, "shop_app") {
			o.t.Errorf("got %v", listed)
		}
		o.must(o.mover.cancel("shop"))
		o.expectOn("shop_app", o.a)
		o.expectNo("stop db")
	})
	withOrder(t, "a cancel after the stop", shopWith(), func(o *orderScene) {
		o.must(o.moveShopTo(o.b))
		o.advanceTo(skep.VolumeMove_VERIFYING)
		o.must(o.mover.cancel("shop"))
		o.expectOrder("run db", "start app")
		o.expectOn("shop_app", o.a)
	})
	withOrder(t, "a dependency that cannot start again", shopWith(), func(o *orderScene) {
		o.must(o.moveShopTo(o.b))
		o.advanceTo(skep.VolumeMove_VERIFYING)
		o.deploy("shop_db", "constraint=node.hostname==nowhere")
		o.expectOn("shop_app", o.a)
	})
	// Release 0.12.0 takes each move into its next phase by itself.
	setPhase := func(o *orderScene, volume string, phase skep.VolumeMove_Phase) {
		for _, m := range collection.VolumeMoves().All(o.Store.Read()) {
			if m.Volumes[0].Name == volume {
				m.Phase = phase
				o.Do(o, func(tx *store.Tx) error { return collection.VolumeMoves().Put(tx, m) })
			}
		}
	}
	for _, volume := range []string{"data", "files"} {
		withOrder(t, "release 0.12.0 has begun to stop only the user of "+volume, shopWith(localVolume("files")), func(o *orderScene) {
			o.drainWithData()
			setPhase(o, volume, skep.VolumeMove_STOPPING)
			if volume == "data" {
				o.expectOrder("run db", "stop app")
			} else {
				o.expectOrder("exit app", "stop db")
			}
			o.expectOn("shop_db", o.b)
			o.expectOn("shop_app", o.b)
		})
	}
}

func TestDrainsFollowDependsOn(t *testing.T) {
	t.Parallel()
	drain := func(o *orderScene, m *machine) { o.draw("node %s availability=drain", m.id) }
	for name, arrange := range map[string]func(scene){
		"neither has data":            func(s scene) { s.addToShop("db", 1); s.addToShop("app", 1) },
		"both have data":              shopWith(localVolume("files")),
		"only the dependency has any": shopWith(),
		"only the dependent has any":  func(s scene) { s.addToShop("db", 1); s.addToShop("app", 1, localVolume("files")) },
	} {
		withOrder(t, name, arrange, func(o *orderScene) {
			o.a.stopsSlowly = true
			drain(o, o.a)
			o.until("stop app")
			trial{scene: o.scene}.elect()
			o.expectOrder("exit app", "stop db", "exit db")
		})
	}
	withOrder(t, "two machines at once", shopWith(localVolume("files")), func(o *orderScene) {
		o.must(o.mover.start(&skep.PlanVolumeMovesRequest{Volume: "files", To: o.b.id}))
		o.expectOn("shop_app", o.b)
		o.before, o.b.stopsSlowly = o.Store.Read(), true
		drain(o, o.b)
		drain(o, o.a)
		o.expectOrder("exit app", "stop db")
	})
	withOrder(t, "a dependent on an active machine is not awaited", shopWith(localVolume("files")), func(o *orderScene) {
		o.must(o.mover.start(&skep.PlanVolumeMovesRequest{Volume: "files", To: o.b.id}))
		o.expectOn("shop_app", o.b)
		o.before = o.Store.Read()
		drain(o, o.a)
		o.until("exit db")
		o.expectNo("stop app")
	})
	withOrder(t, "a dependent that leaves only at the deadline", shopWith(), func(o *orderScene) {
		o.Do(o, func(tx *store.Tx) error {
			app, _ := tx.Services.Get("app")
			app = proto.CloneOf(app)
			app.Spec.Annotations.Labels[state.MinAvailableLabel] = "1"
			return tx.Update(app)
		})
		drain(o, o.a)
		o.expectNo("stop app")
		o.Wait(10 * time.Minute)
		o.expectOrder("exit app", "stop db")
	})
	withOrder(t, "a dependent that never stops", shopWith(), func(o *orderScene) {
		drain(o, o.a)
		o.observe()
		o.Wait(10 * time.Minute)
		o.expectNo("stop db")
		o.Wait(time.Minute)
		if o.observe(); o.events["stop db"] == 0 {
			o.t.Errorf("got %v", o.events)
		}
	})
}

func TestRestoresFollowDependsOn(t *testing.T) {
	t.Parallel()
	withOrder(t, "a stack", shopWith(localVolume("files")), func(o *orderScene) {
		o.restorer.saveAll()
		o.mustRestore(&skep.PlanVolumeRestoresRequest{Stack: "shop"})
		o.expectOrder("exit app", "stop db", "run db")
	})
	withOrder(t, "a stack on two machines", shopWith(localVolume("files")), func(o *orderScene) {
		o.must(o.mover.start(&skep.PlanVolumeMovesRequest{Volume: "files", To: o.b.id}))
		o.expectOn("shop_app", o.b)
		o.before, o.b.stopsSlowly = o.Store.Read(), true
		o.restorer.saveAll()
		o.mustRestore(&skep.PlanVolumeRestoresRequest{Stack: "shop"})
		o.expectOrder("exit app", "stop db", "run db")
	})
}
