package placement_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/testing/sim"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

// The rows that need no pairing are in manager/scheduler/testdata/project.txt, and package placesim checks the guarantees.

type swarm struct {
	*looptest.Cluster
	t *testing.T
}

// newSwarm returns the machine a, on which shop_web runs with some options, and the empty machine b.
func newSwarm(t *testing.T, options string) swarm {
	s := swarm{sim.NewCluster(), t}
	s.run("node a; node swarmd runtime=process host=a")
	s.Do(t, func(tx *store.Tx) error {
		for id, record := range map[string]pair.Record{"a": {Swarmd: "swarmd"}, "swarmd": {Engine: "a"}} {
			n, _ := tx.Nodes.Get(id)
			if err := tx.Update(pair.WithRecord(n, record)); err != nil {
				return err
			}
		}
		return nil
	})
	s.run("service shop_web compose=true stack=shop delay=0s " + options + "; task t1 RUNNING; node b")
	return s
}

func (s swarm) run(script string) {
	s.t.Helper()
	for step := range strings.SplitSeq(script, "; ") {
		s.Draw(s.t, step)
		s.Settle(s.t)
	}
}

func (s swarm) expect(want string) {
	s.t.Helper()
	if got := s.Text(); !strings.Contains(got, want) {
		s.t.Errorf("want %q in:\n%s", want, got)
	}
}

func (s swarm) placement() placement.Swarm {
	snapshot := s.Store.Read()
	return placement.New(snapshot, claims.NewIndex(snapshot))
}

func (s swarm) web() *api.Service {
	svc, _ := s.Store.Read().Services.Named("shop_web")
	return svc
}

func TestAServiceWaitsTwoMinutesForDocker(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "")
	s.run("node a state=down; wait 100s; node a zone=east; lead")
	s.expect("t2 PENDING → READY: it stays on node a, where Docker is down")
	s.run("wait 21s")
	s.expect("t2 on b")
}

func TestAServiceDoesNotWaitForDockerOnAMachineThatIsDown(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "")
	s.run("node a state=down; node swarmd state=down")
	s.expect("t2 on b")
}

func TestAOneOffGoesToItsServiceAndCountsForNothing(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "")
	s.run("service run stack=shop one-off=shop_web mode=job:1")
	s.expect("run.0 t2 on a")
	s.run("node a availability=pause; service again stack=shop one-off=shop_web mode=job:1; task t3 RUNNING; task t1 SHUTDOWN")
	s.expect("again.0 t3 on b")
	if got := s.placement().MachineOf(s.web()); got.GetId() != "a" {
		t.Errorf("the service's machine is %q", got.GetId())
	}
}

func TestARunningTaskCorrectsTheRecordUnlessItsNodeIsAbsent(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "gateway")
	sendToB := func() {
		s.Do(t, func(tx *store.Tx) error {
			b, _ := tx.Nodes.Get("b")
			placement.Send(tx.Snapshot, writer{t, tx}, "shop", []string{"shop_web"}, b)
			return nil
		})
	}
	sendToB()
	s.run("lead; task t1 FAILED; wait 2s; task t2 RUNNING")
	s.expect("t2 on a")

	s.run("node a state=down; node swarmd state=down")
	s.expect("t3 PENDING → READY: it stays on node a, which is down, because it uses host-gateway there")
	if got := s.placement().WaitingFor("shop", "a"); !slices.Equal(got, []string{"shop_web"}) {
		t.Errorf("%v wait for a", got)
	}
	sendToB()
	s.run("settle")
	s.expect("t3 on b")
}

// writer lets a transaction stand in for the plan of a control loop.
type writer struct {
	t  *testing.T
	tx *store.Tx
}

func (w writer) Create(o store.Object) { w.check(w.tx.Create(o)) }
func (w writer) Update(o store.Object) { w.check(w.tx.Update(o)) }

func (w writer) check(err error) {
	if err != nil {
		w.t.Error(err)
	}
}

func TestADrainDoesNotWaitForAServiceThatStays(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "gateway update.order=start-first default-order=auto")
	s.run("node a availability=drain")
	s.Wait(time.Second)
	s.Settle(t)
	if old, _ := s.Store.Read().Tasks.Get("t1"); model.Wanted(old.DesiredState) {
		t.Errorf("the drain waits for a replacement that cannot start:\n%s", s.Text())
	}
}

func TestHostUses(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]string{
		"local=data": "",
		"bind=/etc/localtime bind=/etc/timezone bind=/usr/share/zoneinfo/UTC bind=/etc/ssl/certs": "",
		"bind=/var/log gateway":     "host-gateway and /var/log",
		"bind=/var/run/docker.sock": "/var/run/docker.sock",
		"port=8080":                 "port 8080",
		"port=0 port=ingress:8080":  "",
		"bind=/etc":                 "/etc",
	} {
		s := newSwarm(t, options)
		if got := placement.NameUses(s.placement().HostUses(s.web())); got != want {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
	s := newSwarm(t, "bind=/var/run/docker.sock")
	svc := proto.CloneOf(s.web())
	svc.Spec.Annotations.Labels[state.DockerAPILabel] = state.DockerAPIRead
	svc.Spec.Task.Networks = []*api.NetworkAttachmentConfig{{Target: "host"}}
	if got := placement.NameUses(s.placement().HostUses(svc)); got != "network_mode: host" {
		t.Errorf("with the read-only socket: got %q", got)
	}
}

func TestOnlyAnUnclaimedVolumeMakesARequestAskOtherMachines(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "")
	asksB := func() bool {
		b, _ := s.Store.Read().Nodes.Get("b")
		return claims.IsAsked(s.placement().AskOnlyItsMachines(t.Context(), "shop"), pair.Machine{Engine: b, Swarmd: b})
	}
	s.run("service shop_db compose=true stack=shop local=data local-data=hold replicas=0")
	if !asksB() {
		t.Error("b is not asked, although it may have the volume")
	}
	s.run("node swarmd state=down; remove node swarmd; service shop_db replicas=1")
	s.expect("shop_db.1 claims data on a")
	if asksB() {
		t.Error("b is asked, although every volume has a claim")
	}
}
