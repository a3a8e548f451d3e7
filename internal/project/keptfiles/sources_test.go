package keptfiles

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
)

// swarm has the paired engines a and b, the engine "outdated" with a swarmd of 0.12.0, and a service of a project.
type swarm struct {
	t       *testing.T
	store   *store.Store
	service *api.Service
}

func newSwarm(t *testing.T) *swarm {
	clock := time.Unix(0, 0)
	tick := func() time.Time {
		clock = clock.Add(time.Second)
		return clock
	}
	s := &swarm{t: t, store: store.NewLocal(store.Config{Now: tick})}
	ready := &api.NodeStatus{State: api.NodeStatus_READY}
	for id, release := range map[string]string{"a": version.String(), "b": version.String(), "outdated": "0.12.0+ee4afd1"} {
		description := &api.NodeDescription{Engine: &api.EngineDescription{EngineVersion: release}}
		s.create(pair.WithRecord(&api.Node{Id: id, Status: ready}, pair.Record{Swarmd: id + "d"}))
		s.create(pair.WithRecord(&api.Node{Id: id + "d", Status: ready, Description: description}, pair.Record{Engine: id}))
	}
	s.service = &api.Service{Id: "web", Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "web", Labels: map[string]string{state.ComposeLabel: "true"}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web:1"}}},
	}}
	s.create(s.service)
	return s
}

func (s *swarm) write(f func(*store.Tx) error) {
	s.t.Helper()
	if err := s.store.Update(s.t.Context(), f); err != nil {
		s.t.Fatal(err)
	}
}

func (s *swarm) create(o store.Object) { s.write(func(tx *store.Tx) error { return tx.Create(o) }) }

func (s *swarm) task(id string) *api.Task {
	t, _ := s.store.Read().Tasks.Get(id)
	return t
}

// add stores a task that runs on a, unless changes say otherwise.
func (s *swarm) add(id string, changes ...change) {
	t := &api.Task{
		Id: id, ServiceId: "web", Slot: 1, NodeId: "a", Spec: proto.CloneOf(s.service.Spec.Task), ServiceAnnotations: s.service.Spec.Annotations,
		DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_RUNNING},
	}
	for _, change := range changes {
		change(t)
	}
	s.create(t)
}

type change = func(*api.Task)

func ended(reached api.TaskState, container *api.ContainerStatus) change {
	return func(t *api.Task) {
		t.DesiredState = api.TaskState_SHUTDOWN
		t.Status = &api.TaskStatus{State: reached, RuntimeStatus: &api.TaskStatus_Container{Container: container}}
	}
}

func crashed(t *api.Task) {
	ended(api.TaskState_FAILED, &api.ContainerStatus{ContainerId: "c", ExitCode: 1})(t)
}

func failedToStart(t *api.Task) {
	ended(api.TaskState_FAILED, &api.ContainerStatus{ContainerId: "c"})(t)
	t.Status.Err = "starting container failed: address already in use"
}

func lostItsContainer(t *api.Task) {
	ended(api.TaskState_FAILED, &api.ContainerStatus{ContainerId: "c"})(t)
	t.Status.Err = "No such container: web.1.2"
}

func rejected(t *api.Task) { ended(api.TaskState_REJECTED, &api.ContainerStatus{})(t) }

func stopped(code state.StopCode) change {
	return func(t *api.Task) {
		ended(api.TaskState_SHUTDOWN, &api.ContainerStatus{ContainerId: "c"})(t)
		state.SetStopped(t, state.Stop{Code: code})
	}
}

func prepared(t *api.Task) {
	t.DesiredState = api.TaskState_READY
	t.Status = &api.TaskStatus{State: api.TaskState_READY}
}

func files(f state.FilesState) change {
	return func(t *api.Task) { state.SetKeptFiles(t, state.KeptFiles{State: f}) }
}

func on(node string) change     { return func(t *api.Task) { t.NodeId = node } }
func replaces(id string) change { return func(t *api.Task) { state.SetReplaces(t, id) } }
func otherImage(t *api.Task)    { t.Spec.GetContainer().Image = "web:2" }
func forced(t *api.Task)        { t.Spec.ForceUpdate++ }

func restarted(t *api.Task) {
	model.Restart(&api.ServiceSpec{Annotations: t.ServiceAnnotations, Task: t.Spec})
}

func stagedFor(id string) change {
	return func(t *api.Task) { state.Stage(&api.Task{Id: id}, t) }
}

func TestSources(t *testing.T) {
	t.Parallel()
	updated, withStack := stopped(state.StopUpdated), stopped(state.StopStackStopped)
	awaited := files(state.FilesAwaited)
	for name, c := range map[string]struct {
		// earlier are the tasks 1, 2 and so on.
		earlier [][]change
		heir    []change
		want    string
	}{
		"the first task":                 {},
		"a crash of a task from 0.12.0":  {earlier: [][]change{{crashed}, {crashed}}, want: "2"},
		"a restart":                      {earlier: [][]change{{}}, heir: []change{restarted}, want: "1"},
		"a forced update":                {earlier: [][]change{{restarted}}, heir: []change{restarted, forced}},
		"a changed service":              {earlier: [][]change{{}}, heir: []change{otherImage}},
		"another node":                   {earlier: [][]change{{crashed, on("b")}}},
		"a failed move":                  {earlier: [][]change{{crashed}, {crashed, on("b")}}, want: "1"},
		"a swarmd of 0.12.0":             {earlier: [][]change{{crashed, on("outdated")}}, heir: []change{on("outdated")}},
		"a rejected task":                {earlier: [][]change{{crashed}, {rejected, awaited}}, want: "1"},
		"a stop in the restart delay":    {earlier: [][]change{{crashed}, {withStack, awaited}}, want: "2 1"},
		"a stop just after a hand-over":  {earlier: [][]change{{crashed}, {withStack, files(state.FilesReceived)}}, want: "2"},
		"a start by a leader of 0.12.0":  {earlier: [][]change{{crashed}, {crashed, awaited}}, want: "2"},
		"a start without the files":      {earlier: [][]change{{crashed}, {crashed, files(state.FilesLeftBehind)}}, want: "2"},
		"a failed start with no files":   {earlier: [][]change{{crashed}, {failedToStart, files(state.FilesNotNeeded)}}, want: "2"},
		"a removed new container":        {earlier: [][]change{{crashed}, {lostItsContainer, files(state.FilesNotNeeded)}}, want: "2 1"},
		"an undone start-first update":   {earlier: [][]change{{crashed}, {crashed, otherImage, replaces("1")}}, want: "1"},
		"a rollback":                     {earlier: [][]change{{updated}, {otherImage, replaces("1")}}, heir: []change{replaces("2")}},
		"a rollback after a crash":       {earlier: [][]change{{updated}, {otherImage, stagedFor("1"), crashed}}},
		"a rollback of a stopped stack":  {earlier: [][]change{{updated}, {otherImage, withStack}}},
		"a rollback that was rejected":   {earlier: [][]change{{updated}, {otherImage, updated}, {rejected, replaces("2")}}},
		"a crash after a rollback":       {earlier: [][]change{{updated}, {otherImage, updated}, {crashed, replaces("2")}}, want: "3"},
		"an update that could not start": {earlier: [][]change{{crashed}, {otherImage, stagedFor("1"), rejected}}, want: "1"},
	} {
		s := newSwarm(t)
		for i, changes := range c.earlier {
			s.add(string(rune('1'+i)), changes...)
		}
		s.add("heir", slices.Concat([]change{prepared}, c.heir)...)
		heir := model.Shallow(s.task("heir"))
		Assign(s.store.Read(), heir)
		got := strings.Join(idsOf(Sources(s.store.Read(), heir)), " ")
		if got != c.want || state.AwaitsFiles(heir) != (got != "") {
			t.Errorf("%s: got the sources %q, want %q; it waits: %v", name, got, c.want, state.AwaitsFiles(heir))
		}
	}
}

func TestTheTaskWithTheFilesIsNeededUntilTheHandOver(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	isNeeded := func() bool {
		slot := slices.SortedFunc(s.store.Read().TasksInSlot("web", 1), model.ByCreation)
		return slices.Contains(idsOf(Needed(s.store.Read(), s.service, slot)), "holder")
	}
	s.add("holder", crashed)
	s.add("rejected", rejected, files(state.FilesAwaited))
	s.add("stopped", stopped(state.StopStackStopped), files(state.FilesAwaited))
	if !isNeeded() {
		t.Error("the reaper may delete the files of a stopped service")
	}
	s.add("heir", files(state.FilesReceived))
	if isNeeded() {
		t.Error("the reaper must keep a task that has passed its files on")
	}
}
