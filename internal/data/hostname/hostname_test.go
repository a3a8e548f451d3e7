package hostname

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
)

// swarm is a store with the service shop_db. It is also the writer of the package's records.
type swarm struct {
	t *testing.T
	*store.Store
	svc   *api.Service
	tasks int
}

func newSwarm(t *testing.T, edit func(*api.ServiceSpec)) *swarm {
	container := &api.ContainerSpec{Mounts: []*api.Mount{{Type: api.Mount_VOLUME, Source: "shop_data", Target: "/data"}}}
	w := &swarm{t: t, Store: store.NewLocal(store.Config{}), svc: &api.Service{Id: "db", Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "shop_db", Labels: map[string]string{state.ComposeLabel: "true"}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 2}},
	}}}
	if edit != nil {
		edit(w.svc.Spec)
	}
	w.Create(w.svc)
	return w
}

func (w *swarm) write(f func(*store.Tx) error) {
	if err := w.Store.Update(w.t.Context(), f); err != nil {
		w.t.Fatal(err)
	}
}

func (w *swarm) Create(o store.Object) { w.write(func(tx *store.Tx) error { return tx.Create(o) }) }
func (w *swarm) Update(o store.Object) { w.write(func(tx *store.Tx) error { return tx.Update(o) }) }

func (w *swarm) newTask(slot uint64) *api.Task {
	w.tasks++
	return &api.Task{Id: fmt.Sprint("t", w.tasks), ServiceId: w.svc.Id, Slot: slot, Spec: w.svc.Spec.Task, DesiredState: api.TaskState_RUNNING}
}

// unlabelled stores a task of an earlier release, whose container's ID repeats a letter.
func (w *swarm) unlabelled(letter string, status api.TaskState, since int64) {
	t := w.newTask(1)
	at := timestamppb.New(time.Unix(since, 0))
	container := &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: strings.Repeat(letter, 64)}}
	t.Status = &api.TaskStatus{State: status, Timestamp: at, AppliedAt: at, RuntimeStatus: container}
	w.Create(t)
}

// sent returns the host name in the spec that the node gets for t.
func (w *swarm) sent(t *api.Task, ofCompose ...*skep.ReplicaName) string {
	before := t.Spec.GetContainer().GetHostname()
	Assign(w.Read(), t, &skep.VolumeReport{ComposeHostNames: ofCompose}, w)
	name := Apply(t).Spec.GetContainer().GetHostname()
	if t.Spec.GetContainer().GetHostname() != before {
		w.t.Error("the stored spec has changed")
	}
	return name
}

func (w *swarm) expect(want string, ofCompose ...*skep.ReplicaName) {
	w.t.Helper()
	if got := w.sent(w.newTask(1), ofCompose...); got != want {
		w.t.Errorf("got the host name %q, want %q", got, want)
	}
}

func (w *swarm) removeTasks() {
	for t := range w.Read().Tasks.All() {
		w.write(func(tx *store.Tx) error { return tx.Delete(t) })
	}
}

// elect does what a new leader does.
func (w *swarm) elect() {
	for _, name := range Unrecorded(w.Read(), w.svc) {
		Record(w.Read(), name, w)
	}
	if left := Unrecorded(w.Read(), w.svc); len(left) > 0 {
		w.t.Errorf("%v are still unrecorded", left)
	}
}

// Data depends on this name, so no release may derive another one.
const firstName = "skep-337d0f8c49bd"

func TestWhichTasksGetAName(t *testing.T) {
	t.Parallel()
	mounting := func(mounts ...*api.Mount) func(*api.ServiceSpec) {
		return func(s *api.ServiceSpec) { s.Task.GetContainer().Mounts = mounts }
	}
	having := func(h state.HostSettings) func(*api.ServiceSpec) {
		return func(s *api.ServiceSpec) { state.SetHostSettings(s.Task.GetContainer(), h) }
	}
	folder := &api.Mount{Type: api.Mount_BIND, Source: "/srv/db"}
	for name, c := range map[string]struct {
		edit func(*api.ServiceSpec)
		want string
	}{
		"a volume":            {nil, firstName},
		"a folder":            {mounting(folder), firstName},
		"a read-only volume":  {mounting(&api.Mount{Type: api.Mount_VOLUME, Source: "v", Readonly: true}), ""},
		"an anonymous volume": {mounting(&api.Mount{Type: api.Mount_VOLUME}), ""},
		"a system path":       {mounting(&api.Mount{Type: api.Mount_BIND, Source: "/etc/localtime"}), ""},
		"Docker's socket":     {mounting(folder, &api.Mount{Type: api.Mount_BIND, Source: "/var/run/docker.sock"}), ""},
		"a written name":      {func(s *api.ServiceSpec) { s.Task.GetContainer().Hostname = "own" }, "own"},
		"uts":                 {having(state.HostSettings{UTS: "host"}), ""},
		"a shared network":    {having(state.HostSettings{NetworkOf: "shop_vpn"}), ""},
		"other host settings": {having(state.HostSettings{PID: "host"}), firstName},
		"a stack file":        {func(s *api.ServiceSpec) { s.Annotations.Labels = nil }, ""},
		"start-first":         {func(s *api.ServiceSpec) { s.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST} }, ""},
		"a job":               {func(s *api.ServiceSpec) { s.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}} }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newSwarm(t, c.edit).expect(c.want)
		})
	}
	w := newSwarm(t, nil)
	if second := w.sent(w.newTask(2)); second == "" || second == firstName {
		t.Errorf("the second replica got %q", second)
	}
	onHost := w.newTask(1)
	onHost.Networks = []*api.NetworkAttachment{{Network: &api.Network{Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: "host"}}}}}
	if got := w.sent(onHost); got != "" {
		t.Errorf("a task on the host's network got %q", got)
	}
}

func TestDeployedReplicaKeepsItsName(t *testing.T) {
	t.Parallel()
	w := newSwarm(t, nil)
	w.unlabelled("a", api.TaskState_RUNNING, 1)
	w.unlabelled("b", api.TaskState_FAILED, 2)
	w.elect()
	w.removeTasks()
	w.expect("aaaaaaaaaaaa")

	w.unlabelled("c", api.TaskState_FAILED, 3) // of a start-first version that was undone
	w.elect()
	w.expect("aaaaaaaaaaaa")

	w.unlabelled("d", api.TaskState_RUNNING, 4) // of an older leader
	w.elect()
	w.expect("dddddddddddd")
}

func TestStoppedReplicaKeepsTheNameOfItsLastRun(t *testing.T) {
	t.Parallel()
	w := newSwarm(t, nil)
	w.unlabelled("a", api.TaskState_SHUTDOWN, 3)
	w.unlabelled("b", api.TaskState_SHUTDOWN, 2) // a cancelled update
	w.unlabelled("c", api.TaskState_READY, 4)
	w.expect("aaaaaaaaaaaa")
}

func TestOnlyAFirstTaskAdoptsTheNameFromCompose(t *testing.T) {
	t.Parallel()
	w := newSwarm(t, nil)
	w.expect(firstName, &skep.ReplicaName{Replica: "shop_db.2", HostName: "other"})
	w.expect("one", &skep.ReplicaName{Replica: "shop_db.1", HostName: "one"})
	w.expect("one")
	w.unlabelled("a", api.TaskState_SHUTDOWN, 1)
	w.expect("one", &skep.ReplicaName{Replica: "shop_db.1", HostName: "two"})
}
