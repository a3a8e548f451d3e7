package readiness_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// outcome lets time pass, and compares the state of a task with "ready", "starting", "late" or "refused".
func (s *swarm) outcome(after time.Duration, id, want string) *api.Task {
	s.t.Helper()
	<-time.After(after)
	synctest.Wait()
	t, _ := s.store.Read().Tasks.Get(id)
	got := "starting"
	switch {
	case t.Status.State == api.TaskState_RUNNING:
		got = "ready"
	case state.DesiredOnNode(t) == api.TaskState_SHUTDOWN:
		got = "refused"
	case state.WaitOf(t).Late:
		got = "late"
	}
	if got != want {
		s.t.Fatalf("task %s is %s, want %s: %+v", id, got, want, state.WaitOf(t))
	}
	return t
}

func (s *swarm) locked(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *swarm) editTask(id string, change func(*api.Task)) {
	s.update(func(tx *store.Tx) error {
		stored, _ := tx.Tasks.Get(id)
		t := proto.CloneOf(stored)
		change(t)
		return tx.Update(t)
	})
}

func (s *swarm) setSwarmd(to api.NodeStatus_State) {
	s.update(func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get("swarmd")
		n = model.Shallow(n)
		n.Status = &api.NodeStatus{State: to}
		return tx.Update(n)
	})
}

func (s *swarm) deploy(listening []string, others ...*skep.DeployedService) {
	s.begin(&skep.StackDeploy{Listening: listening, Services: append(others, &skep.DeployedService{Name: "web", Changed: true})})
}

// begin stores a running deploy of the stack.
func (s *swarm) begin(d *skep.StackDeploy) {
	d.Id, d.Stack, d.StartedAt, d.Phase = "d", "shop", timestamppb.Now(), skep.StackDeploy_WRITING
	s.update(func(tx *store.Tx) error { return collection.Deploys().Put(tx, d) })
}

// add creates a service of the stack with one running task of the same name.
func (s *swarm) add(name string, container *api.ContainerSpec) {
	a := &api.Annotations{Name: name, Labels: map[string]string{state.ComposeLabel: "true", model.StackLabel: "shop"}}
	spec := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}
	s.listen(name)
	s.update(func(tx *store.Tx) error {
		return errors.Join(tx.Create(&api.Service{Id: name, Spec: &api.ServiceSpec{Annotations: a, Task: spec}}), tx.Create(&api.Task{
			Id: name, ServiceId: name, NodeId: "engine", Spec: spec, ServiceAnnotations: a,
			DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_RUNNING},
		}))
	})
}

func (s *swarm) startFirst(old, next uint32) {
	s.add("proxy", &api.ContainerSpec{Image: "traefik"})
	s.start("old", "0.0.0.0:80")
	s.edit(func(spec *api.ServiceSpec) { spec.Task.ForceUpdate++ })
	s.locked(func() { s.statuses = map[string]uint32{"old": old, "new": next} })
	s.start("new", "0.0.0.0:80")
}

func TestAnswerOfANewTask(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		old, next uint32
		olderNode bool
		after     time.Duration
		want      string
	}{
		"good":              {old: 200, next: 302, want: "ready"},
		"error":             {old: 200, next: 500, after: 30 * time.Second, want: "refused"},
		"the old one fails": {old: 500, next: 500, want: "ready"},
		"a page is gone":    {old: 200, next: 404, after: 30 * time.Second, want: "refused"},
		"the same 404":      {old: 404, next: 404, want: "ready"},
		"a new 503":         {old: 200, next: 503, after: time.Minute, want: "refused"},
		"the same 503":      {old: 503, next: 503, want: "ready"},
		"no answer":         {old: 200, after: 5 * time.Minute, want: "refused"},
		"an older node":     {old: 200, next: 500, olderNode: true, want: "ready"},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.locked(func() { s.older = c.olderNode })
				s.startFirst(c.old, c.next)
				if c.after > 0 {
					s.outcome(10*time.Second, "new", "starting")
					s.elect()
					s.outcome(c.after-11*time.Second, "new", "starting")
				}
				s.outcome(3*time.Second, "new", c.want)
			})
		})
	}
}

func TestErrorsCountOnceTheOtherChangesAreReady(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.deploy(nil, &skep.DeployedService{Name: "migrate", Changed: true})
		s.edit(func(spec *api.ServiceSpec) { spec.Annotations.Labels["traefik.swarm.lbswarm"] = "true" })
		s.startFirst(200, 500)
		s.outcome(9*time.Minute, "new", "starting")
		s.deploy(nil)
		s.outcome(29*time.Second, "new", "starting")
		s.outcome(3*time.Second, "new", "refused")
		s.report("new", api.TaskState_RUNNING, "started")
		s.report("new", api.TaskState_SHUTDOWN, "shutdown")
		got := s.outcome(0, "new", "refused")
		if !model.EndedByItself(got) || !strings.Contains(got.Status.Err, "500") || strings.Contains(got.Status.Err, "no visitor") {
			s.t.Errorf("got %v, want a failure that promises nothing about the virtual IP", got.Status)
		}
	})
}

func TestServiceWithoutARouteIsAwaitedOnlyIfItListened(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.edit(func(spec *api.ServiceSpec) { spec.Annotations.Labels["traefik.enable"] = "false" })
		s.deploy(nil)
		s.start("worker")
		s.outcome(0, "worker", "ready")
		s.deploy([]string{"web"})
		s.start("slow")
		s.start("quiet")
		s.outcome(4*time.Minute, "slow", "starting")
		s.expect(0, "slow", "STARTING waiting for it to listen on a port, as it did before the deploy")
		s.listen("slow", "0.0.0.0:5432")
		s.outcome(time.Second, "slow", "ready")
		s.outcome(time.Minute, "quiet", "ready")
		s.start("replica")
		s.outcome(0, "replica", "ready")
	})
}

func TestWorkPausesOnlyDefaultLimits(t *testing.T) {
	t.Parallel()
	volume := []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}}
	const standard, checked, started = state.DefaultStartPeriod, api.TaskState_STARTING, api.TaskState_RUNNING
	for name, c := range map[string]struct {
		mounts        []*api.Mount
		period        time.Duration
		reported      api.TaskState
		busy          string
		during, after string
	}{
		"it is busy":             {volume, standard, started, "new", "starting", "late"},
		"its database is busy":   {volume, standard, started, "db", "starting", "late"},
		"it hangs":               {volume, standard, started, "", "late", "late"},
		"it has no data":         {nil, standard, started, "new", "late", "late"},
		"the user wrote a limit": {volume, time.Minute, started, "new", "late", "late"},
		"its check waits":        {volume, standard, checked, "new", "starting", "refused"},
		"its check never passes": {volume, standard, checked, "", "refused", "refused"},
		"its engine has a limit": {volume, time.Hour, checked, "", "starting", "starting"},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.add("db", &api.ContainerSpec{Mounts: volume})
				s.start("old", "0.0.0.0:80")
				s.edit(func(spec *api.ServiceSpec) {
					spec.Task.GetContainer().Mounts = c.mounts
					spec.Task.GetContainer().Healthcheck = &api.HealthConfig{StartPeriod: durationpb.New(c.period)}
				})
				s.locked(func() { s.busy = c.busy })
				s.listen("new")
				s.prepare("new")
				if c.reported == checked { // as after a reboot
					s.setSwarmd(api.NodeStatus_DOWN)
				}
				s.report("new", c.reported, "starting")
				s.outcome(5*time.Second, "new", "starting")
				s.setSwarmd(api.NodeStatus_READY)
				before := s.outcome(10*time.Minute, "new", c.during)
				s.elect()
				if s.outcome(time.Minute, "new", c.during) != before {
					s.t.Error("the task was written although nothing has changed")
				}
				s.locked(func() { s.busy = "" })
				s.outcome(4*time.Minute, "new", c.during)
				s.outcome(3*time.Minute, "new", c.after)
			})
		})
	}
}

func TestCheckOfTheImageGetsToRun(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.edit(func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Healthcheck = &api.HealthConfig{StartPeriod: durationpb.New(state.DefaultStartPeriod)}
		})
		s.listen("unchecked")
		s.prepare("unchecked")
		s.report("unchecked", api.TaskState_STARTING, "starting")
		s.outcome(time.Hour, "unchecked", "starting")
		s.outcome(7*time.Minute, "unchecked", "refused")
	})
}

func TestLoopbackIsAnError(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:80")
		s.start("new", "127.0.0.1:80")
		s.outcome(29*time.Second, "new", "starting")
		s.outcome(3*time.Second, "new", "late")
	})
}

func TestOnlyANewFixedPortIsAWrongOne(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		usual             []uint32
		socket, computing string
		limit             time.Duration
	}{
		"a wrong port":          {[]uint32{80, 9100}, "0.0.0.0:8080", "", 30 * time.Second},
		"it is busy":            {[]uint32{80}, "0.0.0.0:8080", "new", 5 * time.Minute},
		"its database is busy":  {[]uint32{80}, "0.0.0.0:8080", "db", 5 * time.Minute},
		"its metrics port":      {[]uint32{80, 9100}, "[::]:9100", "", 5 * time.Minute},
		"a random port":         {[]uint32{80}, "0.0.0.0:41234", "", 5 * time.Minute},
		"a temporary server":    {[]uint32{80}, "127.0.0.1:5432", "", 5 * time.Minute},
		"an older leader began": {nil, "0.0.0.0:8080", "", 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.add("db", &api.ContainerSpec{Mounts: []*api.Mount{{Type: api.Mount_VOLUME, Source: "rows", Target: "/data"}}})
				s.start("old", "0.0.0.0:80")
				s.begin(&skep.StackDeploy{Services: []*skep.DeployedService{{Name: "web", Changed: true, UsualPorts: c.usual}}})
				s.start("new", c.socket)
				s.locked(func() { s.computing = c.computing })
				s.outcome(c.limit-time.Second, "new", "starting")
				if failure := state.WaitOf(s.outcome(3*time.Second, "new", "late")).Failure; !strings.Contains(failure, "correct the address or the port") {
					t.Errorf("got %q", failure)
				}
			})
		})
	}
}

func TestNewPortInASharedNetworkMayBeOfAnotherService(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:80")
		s.begin(&skep.StackDeploy{Services: []*skep.DeployedService{{Name: "web", Changed: true, UsualPorts: []uint32{80}}}})
		s.start("new", "0.0.0.0:8080")
		s.editTask("new", func(client *api.Task) { state.SetNetworkOwner(client, "old") })
		s.outcome(5*time.Minute-time.Second, "new", "starting")
		s.outcome(3*time.Second, "new", "late")
	})
}

func TestLogOfErrorsHoldsUpNoUndo(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		volume := []*api.Mount{{Type: api.Mount_VOLUME, Source: "uploads", Target: "/data"}}
		s.deploy(nil, &skep.DeployedService{Name: "worker", Changed: true})
		s.edit(func(spec *api.ServiceSpec) { spec.Task.GetContainer().Mounts = volume })
		s.add("proxy", &api.ContainerSpec{Image: "traefik"})
		s.add("worker", &api.ContainerSpec{Mounts: volume})
		s.editTask("worker", func(worker *api.Task) { state.SetWait(worker, state.Wait{Data: true, Since: time.Now()}) })
		s.start("new", "0.0.0.0:80")
		s.locked(func() { s.statuses, s.busy = map[string]uint32{"new": 500}, "new" })
		for _, want := range []struct {
			after  time.Duration
			atWork bool
		}{{4 * time.Minute, true}, {40 * time.Second, false}} {
			site, worker := s.outcome(want.after, "new", "ready"), s.outcome(0, "worker", "ready")
			if state.WaitOf(site).AtWork != want.atWork || state.WaitOf(worker).AtWork != want.atWork {
				t.Fatalf("got %+v and %+v, want at work to be %v", state.WaitOf(site), state.WaitOf(worker), want.atWork)
			}
		}
	})
}

func TestCancelledVersionIsNotAtWork(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cancelled bool
		reason    skep.DeployedService_SpareReason
		atWork    bool
	}{
		"the deploy has failed":    {false, skep.DeployedService_OWN_DATA, true},
		"it was cancelled":         {true, skep.DeployedService_OWN_DATA, false},
		"the version was starting": {true, skep.DeployedService_STARTING, true},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				for _, name := range []string{"php", "db"} {
					s.add(name, &api.ContainerSpec{Mounts: []*api.Mount{{Type: api.Mount_VOLUME, Source: name, Target: "/data"}}})
				}
				s.begin(&skep.StackDeploy{UndoesCancellation: c.cancelled, Services: []*skep.DeployedService{
					{Name: "php", Changed: true, Spared: true, SpareReason: c.reason}, {Name: "db", Changed: true},
				}})
				s.locked(func() { s.busy = "php" })
				for _, id := range []string{"php", "db"} {
					s.editTask(id, func(t *api.Task) { state.SetWait(t, state.Wait{Data: true, AtWork: true, Since: time.Now()}) })
				}
				for _, id := range []string{"php", "db"} {
					if w := state.WaitOf(s.outcome(time.Minute, id, "ready")); w.AtWork != c.atWork {
						t.Errorf("%s has %+v, want at work to be %v", id, w, c.atWork)
					}
				}
			})
		})
	}
}

func TestEarly500DoesNotLimitLaterWork(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.deploy(nil)
		s.edit(func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "uploads", Target: "/data"}}
		})
		s.add("proxy", &api.ContainerSpec{Image: "traefik"})
		s.start("new", "0.0.0.0:80")
		s.locked(func() { s.statuses, s.busy = map[string]uint32{"new": 500}, "new" })
		s.outcome(25*time.Second, "new", "ready")
		s.locked(func() { s.statuses["new"] = 503 })
		if w := state.WaitOf(s.outcome(9*time.Minute, "new", "ready")); !w.AtWork {
			t.Errorf("got %+v, want it at work", w)
		}
	})
}

func TestOnlyADatabaseThatGetsBusierDelaysARefusal(t *testing.T) {
	t.Parallel()
	volume := []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}}
	for name, c := range map[string]struct {
		mounts []*api.Mount
		usual  uint64
		want   string
	}{
		"its usual load":               {volume, 20 << 20, "refused"},
		"a migration":                  {volume, 1 << 20, "starting"},
		"a migration without a volume": {nil, 1 << 20, "starting"},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.add("db", &api.ContainerSpec{Mounts: volume})
				s.begin(&skep.StackDeploy{
					Services: []*skep.DeployedService{{Name: "web", Changed: true}}, UsualDiskBytes: map[string]uint64{"db": c.usual},
				})
				s.edit(func(spec *api.ServiceSpec) { spec.Task.GetContainer().Mounts = c.mounts })
				s.startFirst(200, 500)
				s.locked(func() { s.busy = "db" })
				s.outcome(10*time.Second, "new", "starting")
				s.elect()
				s.outcome(35*time.Second, "new", c.want)
			})
		})
	}
}

func TestComputingOfABrokenSiteIsNoWorkOnData(t *testing.T) {
	t.Parallel()
	volume := func(name string) []*api.Mount {
		return []*api.Mount{{Type: api.Mount_VOLUME, Source: name, Target: "/data"}}
	}
	for name, c := range map[string]struct {
		status          uint32
		busy, computing string
		soon, later     string
	}{
		"it computes a 500":                 {500, "", "new", "refused", "refused"},
		"it computes a 404, as at a start":  {404, "", "new", "starting", "refused"},
		"it computes behind its web server": {502, "", "new", "starting", "refused"},
		"it computes without an answer":     {0, "", "new", "starting", "refused"},
		"it writes behind its web server":   {502, "new", "", "starting", "starting"},
		"it writes files or a log":          {500, "new", "", "starting", "refused"},
		"a new worker computes":             {500, "", "worker", "refused", "refused"},
		"a new worker converts the files":   {500, "worker", "", "starting", "starting"},
		"a new database writes":             {500, "db", "", "starting", "starting"},
		"a new database computes":           {500, "", "db", "refused", "refused"},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.deploy(nil)
				s.edit(func(spec *api.ServiceSpec) { spec.Task.GetContainer().Mounts = volume("uploads") })
				s.startFirst(200, c.status)
				s.add("worker", &api.ContainerSpec{Mounts: append(volume("uploads"), volume("logs")...)})
				s.add("db", &api.ContainerSpec{Mounts: volume("rows")})
				s.locked(func() { s.busy, s.computing = c.busy, c.computing })
				s.outcome(45*time.Second, "new", c.soon)
				s.elect()
				s.outcome(6*time.Minute, "new", c.later)
			})
		})
	}
}

func TestWebServerWaitsForAnApplicationThatComputes(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		static := []*api.Mount{{Type: api.Mount_VOLUME, Source: "static", Target: "/static"}}
		s.deploy(nil, &skep.DeployedService{Name: "app"})
		s.edit(func(spec *api.ServiceSpec) { spec.Task.GetContainer().Mounts = static })
		s.add("app", &api.ContainerSpec{Mounts: static})
		s.editTask("app", func(app *api.Task) { state.SetWait(app, state.Wait{Data: true, Since: time.Now()}) })
		s.locked(func() { s.computing = "app" })
		s.startFirst(200, 502)
		s.outcome(4*time.Minute, "new", "starting")
		s.outcome(2*time.Minute, "new", "refused")
	})
}

func TestVisitorsOfARecoveredSiteDelayNothing(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.deploy(nil)
		s.edit(func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "uploads", Target: "/data"}}
		})
		s.add("proxy", &api.ContainerSpec{Image: "traefik"})
		s.locked(func() { s.statuses, s.computing = map[string]uint32{"new": 502}, "new" })
		s.start("new", "0.0.0.0:80")
		if w := state.WaitOf(s.outcome(30*time.Second, "new", "ready")); !w.Busy || w.AtWork {
			t.Fatalf("while it answers 502, its wait is %+v, want it only busy", w)
		}

		s.locked(func() { s.statuses["new"] = 200 })
		if w := state.WaitOf(s.outcome(30*time.Second, "new", "ready")); w.Busy || w.Data {
			t.Errorf("once it works, its wait is %+v, want it no longer measured", w)
		}
	})
}

func TestRedirectOfANewTaskEndsIn404(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		old        uint32
		targets    map[string]uint32
		sharesHost bool
		want       string
	}{
		"the login is gone":          {old: 302, targets: map[string]uint32{"old": 200, "new": 404}, want: "refused"},
		"also on a shared host":      {old: 302, targets: map[string]uint32{"old": 200, "new": 404}, sharesHost: true, want: "refused"},
		"a new login is missing":     {old: 200, targets: map[string]uint32{"new": 404}, want: "refused"},
		"another router may have it": {old: 200, targets: map[string]uint32{"new": 404}, sharesHost: true, want: "ready"},
		"the task has never had it":  {old: 302, targets: map[string]uint32{"old": 404, "new": 404}, want: "ready"},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				if c.sharesHost {
					s.edit(func(spec *api.ServiceSpec) {
						spec.Annotations.Labels["traefik.http.routers.auth.rule"] = "Host(`shop.example`) && PathPrefix(`/auth`)"
					})
				}
				s.locked(func() { s.targets = c.targets })
				s.startFirst(c.old, 302)
				s.outcome(35*time.Second, "new", c.want)
			})
		})
	}
}

func TestRollbackMayLoseAPage(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.update(func(tx *store.Tx) error {
			return collection.Deploys().Put(tx, &skep.StackDeploy{
				Id: "d", Stack: "shop", StartedAt: timestamppb.Now(), Rollback: true, Services: []*skep.DeployedService{{Name: "web"}},
			})
		})
		s.startFirst(200, 404)
		s.outcome(3*time.Second, "new", "ready")
	})
}
