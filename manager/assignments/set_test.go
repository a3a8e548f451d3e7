package assignments_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"

	"skep/api"
	"skep/internal/testing/badinput"
	"skep/manager/assignments"
	"skep/model"
	"skep/store"
)

const node = "node"

// worker models an agent that applies assignment messages according to the protocol.
type worker struct {
	t       failer
	store   *store.Store
	last    string
	tasks   map[string]*api.Task
	secrets map[string]*api.Secret
	configs map[string]*api.Config
	volumes map[string]*api.VolumeAssignment
	leaving map[string]bool // volumes unassigned since the stream began
}

type failer interface {
	Helper()
	Fatalf(format string, args ...any)
}

func (w *worker) apply(messages []*api.AssignmentsMessage) {
	w.t.Helper()
	for _, m := range messages {
		if size := proto.Size(m); size >= 4<<20 {
			w.t.Fatalf("a message of %d bytes", size)
		}
		if m.GetType() == api.AssignmentsMessage_COMPLETE {
			w.last, w.tasks, w.secrets, w.configs = "", map[string]*api.Task{}, map[string]*api.Secret{}, map[string]*api.Config{}
			w.volumes, w.leaving = map[string]*api.VolumeAssignment{}, map[string]bool{}
		} else if len(m.GetChanges()) == 0 {
			w.t.Fatalf("empty message")
		}
		if m.GetAppliesTo() != w.last {
			w.t.Fatalf("a gap: the message applies to %q, the last one resulted in %q", m.GetAppliesTo(), w.last)
		}
		before, _ := strconv.Atoi(w.last)
		if m.GetResultsIn() != strconv.Itoa(before+1) {
			w.t.Fatalf("the message after %q results in %q", w.last, m.GetResultsIn())
		}
		w.last = m.GetResultsIn()
		var began []*api.Task
		for _, c := range m.GetChanges() {
			update := c.GetAction() == api.AssignmentChange_UPDATE
			switch item := c.GetAssignment().GetItem().(type) {
			case *api.Assignment_Task:
				if !update && !proto.Equal(item.Task, &api.Task{Id: item.Task.GetId()}) {
					w.t.Fatalf("a removal contains more than the ID: %v", item.Task)
				}
				if update && w.tasks[item.Task.GetId()] == nil {
					began = append(began, item.Task)
				}
				put(w.t, w.tasks, item.Task.GetId(), item.Task, update)
			case *api.Assignment_Secret:
				put(w.t, w.secrets, item.Secret.GetId(), item.Secret, update)
			case *api.Assignment_Config:
				put(w.t, w.configs, item.Config.GetId(), item.Config, update)
			case *api.Assignment_Volume:
				w.take(item.Volume, update)
			}
		}
		w.checkNeeds(began)
	}
}

// holding summarizes the worker's assignments, using the task statuses in snapshot.
func (w *worker) holding(snapshot *store.Snapshot) string {
	var hasher model.AssignmentHasher
	var sum model.AssignmentDigest
	for id, task := range w.tasks {
		now, _ := snapshot.Tasks.Get(id)
		sum = sum.Plus(hasher.Task(task, now.GetStatus()))
	}
	for id, secret := range w.secrets {
		sum = sum.Plus(hasher.Object(id, secret.GetMeta()))
	}
	for id, config := range w.configs {
		sum = sum.Plus(hasher.Object(id, config.GetMeta()))
	}
	for _, volume := range w.volumes {
		sum = sum.Plus(hasher.Volume(volume))
	}
	return sum.String()
}

// resume opens a new stream as a Skep agent does. The worker knows its own task statuses. If it
// receives no changes, it must already be in sync.
func (w *worker) resume(set *assignments.Set, snapshot *store.Snapshot) {
	w.t.Helper()
	holding := w.holding(snapshot)
	messages := set.Resume(snapshot, holding)
	if messages[0].GetType() == api.AssignmentsMessage_COMPLETE {
		w.apply(messages)
		return
	}
	if m := messages[0]; len(messages) != 1 || len(m.GetChanges()) != 0 || m.GetAppliesTo() != holding {
		w.t.Fatalf("a worker that holds %s was sent %v", holding, messages)
	}
	w.checkAll(snapshot)
	w.last = messages[0].GetResultsIn()
}

// checkNeeds checks that every starting task has its dependencies.
func (w *worker) checkNeeds(began []*api.Task) {
	w.t.Helper()
	for _, task := range began {
		if task.GetStatus().GetState() != api.TaskState_ASSIGNED {
			continue
		}
		for ref := range model.SecretsOf(task.GetSpec()) {
			stored, exists := w.store.Read().Secrets.Get(ref.ID)
			if !exists || w.secretOf(task, ref.ID) != nil || stored.GetSpec().GetDriver() != nil && !model.Wanted(task.GetDesiredState()) {
				continue // a stopping task does not wait for a driver
			}
			w.t.Fatalf("task %s came before its secret %s", task.GetId(), ref.ID)
		}
	}
}

// secretOf looks up a secret as agents do, preferring a task-specific value.
func (w *worker) secretOf(task *api.Task, id string) *api.Secret {
	if own := w.secrets[model.SecretFor(id, task.GetId())]; own != nil {
		return own
	}
	return w.secrets[id]
}

// checkAll checks that a node has its tasks and exactly the secrets and configs that its live tasks
// and volumes reference. A driver secret may be missing, but then the tasks that need it to start
// must be withheld too.
func (w *worker) checkAll(snapshot *store.Snapshot) {
	w.t.Helper()
	if got, want := w.describe(), w.shouldHave(snapshot); !slices.Equal(got, want) {
		w.t.Fatalf("the worker has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	needed := map[string]bool{}
	for task := range snapshot.TasksOn(node) {
		if state := task.GetStatus().GetState(); state < api.TaskState_ASSIGNED || state > api.TaskState_RUNNING {
			continue
		}
		for ref := range model.SecretsOf(task.GetSpec()) {
			needed[ref.ID], needed[model.SecretFor(ref.ID, task.GetId())] = true, true
		}
	}
	for v := range snapshot.VolumesOn(node) {
		for _, ref := range v.GetSpec().GetSecrets() {
			needed[ref.GetSecret()] = true
		}
	}
	for id := range w.secrets {
		if !needed[id] {
			w.t.Fatalf("the worker has secret %s, which no live task or volume references", id)
		}
	}
}

func put[T any](t failer, m map[string]*T, id string, v *T, update bool) {
	t.Helper()
	if update {
		m[id] = v
		return
	}
	if m[id] == nil {
		t.Fatalf("%s was removed, but the worker does not have it", id)
	}
	delete(m, id)
}

// describe lists the worker's assignments, excluding task statuses and driver secrets.
func (w *worker) describe() []string {
	var all []string
	for _, task := range w.tasks {
		all = append(all, describeTask(task))
	}
	for _, secret := range w.secrets {
		if secret.GetSpec().GetDriver() == nil {
			all = append(all, fmt.Sprintf("secret %s %v", secret.GetId(), secret.GetSpec()))
		}
	}
	for _, config := range w.configs {
		all = append(all, fmt.Sprintf("config %s %v", config.GetId(), config.GetSpec()))
	}
	all = append(all, w.describeVolumes()...)
	slices.Sort(all)
	return all
}

func describeTask(task *api.Task) string {
	return fmt.Sprintf("task %s desired %v slot %d", task.GetId(), task.GetDesiredState(), task.GetSlot())
}

// shouldHave computes the expected result of describe from scratch.
func (w *worker) shouldHave(s *store.Snapshot) []string {
	all := map[string]bool{}
	for task := range s.Tasks.All() {
		if task.GetNodeId() != node || task.GetStatus().GetState() < api.TaskState_ASSIGNED {
			continue
		}
		if w.waits(s, task) {
			continue
		}
		all[describeTask(task)] = true
		if task.GetStatus().GetState() > api.TaskState_RUNNING {
			continue
		}
		for ref := range model.SecretsOf(task.GetSpec()) {
			if secret, ok := s.Secrets.Get(ref.ID); ok && secret.GetSpec().GetDriver() == nil {
				all[fmt.Sprintf("secret %s %v", secret.GetId(), secret.GetSpec())] = true
			}
		}
		for ref := range model.ConfigsOf(task.GetSpec()) {
			if config, ok := s.Configs.Get(ref.ID); ok {
				all[fmt.Sprintf("config %s %v", config.GetId(), config.GetSpec())] = true
			}
		}
	}
	expectedVolumes(s, all)
	var sorted []string
	for s := range all {
		sorted = append(sorted, s)
	}
	slices.Sort(sorted)
	return sorted
}

// waits reports whether a starting task is waiting for a driver secret.
func (w *worker) waits(s *store.Snapshot, task *api.Task) bool {
	for ref := range model.SecretsOf(task.GetSpec()) {
		if secret, ok := s.Secrets.Get(ref.ID); ok && secret.GetSpec().GetDriver() != nil && w.secretOf(task, ref.ID) == nil {
			return task.GetStatus().GetState() == api.TaskState_ASSIGNED && model.Wanted(task.GetDesiredState())
		}
	}
	return false
}

// TestSetKeepsWorkerInSync runs random histories of changes, dropped events, new streams and late
// driver secrets. The messages sent must add up to the set computed from scratch.
func TestSetKeepsWorkerInSync(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := store.NewLocal(store.Config{Freeze: true})
		snapshot, changes := s.SubscribeWhere(assignments.AffectsAssignments, 1000, store.NodeTasks(node), store.NodeVolumes(node), store.KindKey(store.KindSecret), store.KindKey(store.KindConfig))
		defer changes.Close()
		w := &worker{t: t, store: s}
		set := assignments.NewSet(node)
		w.apply(set.Complete(snapshot))
		secretID := rapid.SampledFrom([]string{"s1", "s2", "s3"})
		taskID := rapid.Custom(func(t *rapid.T) string { return fmt.Sprint("t", rapid.IntRange(0, 7).Draw(t, "task")) })
		write := func(f func(tx *store.Tx) error) {
			if err := s.Update(t.Context(), f); err != nil {
				t.Fatalf("write: %v", err)
			}
		}
		for _, id := range []string{"s1", "s2", "s3"} {
			write(func(tx *store.Tx) error { return tx.Create(secret(id, "first")) })
			write(func(tx *store.Tx) error { return tx.Create(config(id, "first")) })
		}
		for _, id := range []string{"d1", "d2"} {
			write(func(tx *store.Tx) error { return tx.Create(driverSecret(id)) })
		}
		for i, state := range []api.TaskState{api.TaskState_ASSIGNED, api.TaskState_ASSIGNED, api.TaskState_PREPARING, api.TaskState_RUNNING} {
			task := newTask(fmt.Sprint("t", i), state)
			refer(task, "d1")
			write(func(tx *store.Tx) error { return tx.Create(task) })
		}
		edit := func(id string, f func(*api.Task)) {
			write(func(tx *store.Tx) error {
				old, ok := tx.Tasks.Get(id)
				if !ok {
					return nil
				}
				task := model.Shallow(old)
				f(task)
				return tx.Update(task)
			})
		}
		t.Repeat(map[string]func(*rapid.T){
			"create": func(t *rapid.T) {
				task := newTask(taskID.Draw(t, "id"), api.TaskState(rapid.SampledFrom([]int32{64, 192, 320, 512, 704}).Draw(t, "state")))
				task.NodeId = rapid.SampledFrom([]string{node, "other"}).Draw(t, "node")
				for _, id := range rapid.SliceOfN(rapid.SampledFrom([]string{"s1", "s2", "s3", "d1", "d2"}), 0, 3).Draw(t, "secrets") {
					refer(task, id)
				}
				write(func(tx *store.Tx) error {
					if _, ok := tx.Tasks.Get(task.GetId()); ok {
						return nil
					}
					return tx.Create(task)
				})
			},
			"state": func(t *rapid.T) {
				state := api.TaskState(rapid.SampledFrom([]int32{192, 256, 512, 576, 832}).Draw(t, "state"))
				id := taskID.Draw(t, "id")
				if w.tasks[id] == nil && !model.Terminal(state) {
					return // a node cannot report on a task it does not have
				}
				edit(id, func(task *api.Task) {
					if state > task.GetStatus().GetState() {
						task.Status = &api.TaskStatus{State: state}
					}
				})
			},
			"desired": func(t *rapid.T) {
				edit(taskID.Draw(t, "id"), func(task *api.Task) { task.DesiredState = api.TaskState_SHUTDOWN })
			},
			"slot": func(t *rapid.T) {
				edit(taskID.Draw(t, "id"), func(task *api.Task) { task.Slot++ })
			},
			"remove": func(t *rapid.T) {
				id := taskID.Draw(t, "id")
				write(func(tx *store.Tx) error {
					if _, ok := tx.Tasks.Get(id); !ok {
						return nil
					}
					return tx.Remove(store.KindTask, id)
				})
			},
			"secret": func(t *rapid.T) {
				id, value := secretID.Draw(t, "id"), rapid.SampledFrom([]string{"", "first", "second"}).Draw(t, "value")
				write(func(tx *store.Tx) error {
					old, ok := tx.Secrets.Get(id)
					switch {
					case ok && value == "":
						return tx.Remove(store.KindSecret, id)
					case ok:
						next := model.Shallow(old)
						next.Spec = secret(id, value).Spec
						return tx.Update(next)
					case value != "":
						return tx.Create(secret(id, value))
					}
					return nil
				})
			},
			"drivers answer": func(t *rapid.T) {
				waiting := slices.Sorted(maps.Keys(set.Lacking()))
				if len(waiting) == 0 {
					return
				}
				id := rapid.SampledFrom(waiting).Draw(t, "task")
				w.t = t
				w.apply(set.Provide(snapshot, id, given(snapshot, set.Lacking()[id], rapid.Bool().Draw(t, "reuse"))))
				if w.tasks[id] == nil {
					t.Fatalf("the worker lacks task %s although its secrets are resolved", id)
				}
			},
			"another manager": func(t *rapid.T) {
				snapshot, set = changes.Resync(), assignments.NewSet(node)
				w.t = t
				w.apply(set.Complete(snapshot))
			},
			"volume": func(t *rapid.T) { write(func(tx *store.Tx) error { return anyVolume(t, tx) }) },
			"a new stream": func(*rapid.T) {
				snapshot = changes.Resync()
				w.apply(set.Complete(snapshot))
			},
			"resumed stream": func(t *rapid.T) {
				snapshot = changes.Resync()
				w.t = t
				w.resume(set, snapshot)
			},
			"changes are lost": func(*rapid.T) {
				snapshot = changes.Resync()
				w.apply(set.Sync(snapshot))
			},
			"": func(t *rapid.T) {
				commits, resync := changes.Take()
				if resync {
					t.Fatalf("the subscription overflowed")
				}
				w.t = t
				snapshot = s.Read()
				w.apply(set.Apply(snapshot, commits))
				w.checkAll(snapshot)
				s.CheckFrozen()
			},
		})
	})
}

func TestSetSkipsStatusAndReleasesSecrets(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{Freeze: true})
	task := newTask("t", api.TaskState_ASSIGNED)
	refer(task, "s")
	create(t, s, secret("s", "x"), config("s", "y"), task)
	snapshot, changes := s.Subscribe(10, store.NodeTasks(node))
	defer changes.Close()
	_, mattering := s.SubscribeWhere(assignments.AffectsAssignments, 10, store.NodeTasks(node))
	defer mattering.Close()
	set, w := assignments.NewSet(node), &worker{t: t, store: s}
	w.apply(set.Complete(snapshot))
	for _, state := range []api.TaskState{api.TaskState_ACCEPTED, api.TaskState_RUNNING} {
		report(t, s, "t", state)
		if commits, _ := mattering.Take(); len(commits) != 0 {
			t.Fatalf("a change to state %v was treated as relevant: %v", state, commits)
		}
		commits, _ := changes.Take()
		if got := set.Apply(s.Read(), commits); len(got) != 0 {
			t.Fatalf("%v was sent back to the node: %v", state, got)
		}
	}
	report(t, s, "t", api.TaskState_FAILED)
	commits, _ := changes.Take()
	got := set.Apply(s.Read(), commits)
	w.apply(got)
	if len(got) != 1 || len(got[0].GetChanges()) != 2 || len(w.secrets)+len(w.configs) != 0 || len(w.tasks) != 1 {
		t.Fatalf("got %v, want secret and config taken back and the task left", got)
	}
}

// After a failover, a task that has already started is sent immediately and its secret follows when
// the driver responds. The node keeps a shared value until its last task stops. A later task
// fetches a new value.
func TestDriverSecretIsRemovedWithLastTask(t *testing.T) {
	t.Parallel()
	for _, reuse := range []bool{false, true} {
		s := store.NewLocal(store.Config{Freeze: true})
		create(t, s, driverSecret("d1"))
		for _, id := range []string{"t1", "t2"} {
			task := newTask(id, api.TaskState_PREPARING)
			refer(task, "d1")
			create(t, s, task)
		}
		snapshot, changes := s.Subscribe(10, store.NodeTasks(node))
		defer changes.Close()
		set, w := assignments.NewSet(node), &worker{t: t, store: s}
		w.apply(set.Complete(snapshot))
		if len(w.tasks) != 2 || len(w.secrets) != 0 || len(set.Lacking()) != 2 {
			t.Fatalf("the worker has %v, and %d tasks lack a secret", w.describe(), len(set.Lacking()))
		}
		for _, id := range []string{"t1", "t2"} {
			if task := set.Lacking()[id]; task != nil {
				w.apply(set.Provide(snapshot, id, given(snapshot, task, reuse)))
			}
		}
		for i, id := range []string{"t1", "t2"} {
			if w.secretOf(w.tasks[id], "d1") == nil {
				t.Errorf("reuse %v: %s has no secret; there are %v", reuse, id, slices.Collect(maps.Keys(w.secrets)))
			}
			report(t, s, id, api.TaskState_FAILED)
			commits, _ := changes.Take()
			w.apply(set.Apply(s.Read(), commits))
			if got := len(w.secrets); got != 1-i {
				t.Errorf("reuse %v: after the end of %s the worker has %d secrets, want %d", reuse, id, got, 1-i)
			}
		}
		next := newTask("t3", api.TaskState_ASSIGNED)
		refer(next, "d1")
		create(t, s, next)
		commits, _ := changes.Take()
		w.apply(set.Apply(s.Read(), commits))
		if set.Lacking()["t3"] == nil || w.tasks["t3"] != nil {
			t.Errorf("reuse %v: the next task got the revoked value", reuse)
		}
	}
}

func TestSplitCompleteListsRunningTasksFirst(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	big := strings.Repeat("x", 900<<10)
	for i := range 12 {
		id := fmt.Sprint(i)
		state := api.TaskState_ASSIGNED
		if i%3 == 1 {
			state = api.TaskState_RUNNING
		}
		task := newTask("t"+id, state)
		refer(task, "s"+id)
		create(t, s, secret("s"+id, big), task)
	}
	w, set := &worker{t: t, store: s}, assignments.NewSet(node)
	messages := set.Complete(s.Read())
	if len(messages) < 3 {
		t.Fatalf("%d messages for 11 MiB", len(messages))
	}
	for i, m := range messages {
		if size := proto.Size(m); i < len(messages)-1 && size < 2<<20 {
			t.Errorf("message %d has %d bytes: agents treat a message under 2 MiB as the last part", i, size)
		}
		w.apply([]*api.AssignmentsMessage{m})
		for j := 1; j < 12; j += 3 {
			if w.tasks[fmt.Sprint("t", j)] == nil {
				t.Fatalf("task t%d, which runs, is not in message %d and would be torn down", j, i)
			}
		}
	}
	if len(w.tasks) != 12 || len(w.secrets) != 12 {
		t.Fatalf("the worker has %d tasks and %d secrets, want 12 of each", len(w.tasks), len(w.secrets))
	}
}

// TestResumeInSyncSendsNoChanges reopens a stream with a summary of the worker's state. Any
// difference, even an unreported status, triggers a full resync.
func TestResumeInSyncSendsNoChanges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		change   func(*store.Tx, *api.Task) error
		complete bool
	}{
		{"nothing", func(*store.Tx, *api.Task) error { return nil }, false},
		{"manager that applied the last report", func(tx *store.Tx, task *api.Task) error {
			task.Status = &api.TaskStatus{State: api.TaskState_RUNNING, AppliedBy: "m2"}
			return tx.Update(task)
		}, false},
		{"a status", func(tx *store.Tx, task *api.Task) error {
			task.Status = &api.TaskStatus{State: api.TaskState_RUNNING, Message: "other"}
			return tx.Update(task)
		}, true},
		{"the desired state", func(tx *store.Tx, task *api.Task) error {
			task.DesiredState = api.TaskState_SHUTDOWN
			return tx.Update(task)
		}, true},
		{"task added", func(tx *store.Tx, _ *api.Task) error { return tx.Create(newTask("more", api.TaskState_ASSIGNED)) }, true},
		{"task removed", func(tx *store.Tx, task *api.Task) error { return tx.Remove(store.KindTask, task.GetId()) }, true},
		{"a secret", func(tx *store.Tx, _ *api.Task) error {
			old, _ := tx.Secrets.Get("s1")
			next := model.Shallow(old)
			next.Spec = secret("s1", "second").Spec
			return tx.Update(next)
		}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := store.NewLocal(store.Config{})
			task := newTask("t1", api.TaskState_RUNNING)
			refer(task, "s1")
			create(t, s, secret("s1", "first"), config("s1", "first"), task, newTask("t2", api.TaskState_FAILED))
			w := &worker{t: t, store: s}
			w.apply(assignments.NewSet(node).Complete(s.Read()))
			before := s.Read()
			if err := s.Update(t.Context(), func(tx *store.Tx) error {
				old, _ := tx.Tasks.Get("t1")
				return c.change(tx, model.Shallow(old))
			}); err != nil {
				t.Fatal(err)
			}
			messages := assignments.NewSet(node).Resume(s.Read(), w.holding(before))
			if got := messages[0].GetType() == api.AssignmentsMessage_COMPLETE; got != c.complete {
				t.Errorf("after a change of %s the worker was sent everything: %v, want %v", c.name, got, c.complete)
			}
		})
	}
}

// TestAllTaskFieldsAreCompared fails if a new Task field is left out of the comparison.
func TestAllTaskFieldsAreCompared(t *testing.T) {
	t.Parallel()
	own := map[protoreflect.Name]bool{"status": true, "meta": true, "id": true, "node_id": true}
	full := &api.Task{}
	badinput.Fill(full.ProtoReflect(), 3, "other")
	fields := full.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if own[field.Name()] {
			continue
		}
		t.Run(string(field.Name()), func(t *testing.T) {
			t.Parallel()
			s := store.NewLocal(store.Config{})
			before := newTask("t", api.TaskState_RUNNING)
			before.Slot = 7
			create(t, s, before)
			snapshot, changes := s.Subscribe(10, store.NodeTasks(node))
			defer changes.Close()
			set := assignments.NewSet(node)
			set.Complete(snapshot)
			if _, err := store.Edit(t.Context(), s, "t", nil, func(task *api.Task) error {
				task.Spec = proto.CloneOf(task.GetSpec()) // equal value, different pointer
				task.ProtoReflect().Set(field, full.ProtoReflect().Get(field))
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			commits, _ := changes.Take()
			if got := set.Apply(s.Read(), commits); len(got) != 1 {
				t.Fatalf("a change of %s sent %d messages, want 1", field.Name(), len(got))
			}
		})
	}
}

func BenchmarkSetApplyStatus(b *testing.B) {
	s := store.NewLocal(store.Config{})
	for i := range 100 {
		create(b, s, newTask(fmt.Sprint("t", i), api.TaskState_RUNNING))
	}
	snapshot, changes := s.Subscribe(10, store.NodeTasks(node))
	defer changes.Close()
	set := assignments.NewSet(node)
	set.Complete(snapshot)
	report(b, s, "t7", api.TaskState_FAILED)
	commits, _ := changes.Take()
	b.ReportAllocs()
	for b.Loop() {
		set.Apply(s.Read(), commits)
	}
}

func newTask(id string, state api.TaskState) *api.Task {
	return &api.Task{
		Id: id, NodeId: node, ServiceId: "web", Slot: 1, DesiredState: api.TaskState_RUNNING,
		Status: &api.TaskStatus{State: state},
		Spec:   &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web"}}},
	}
}

func refer(task *api.Task, id string) {
	task.Spec.GetContainer().Secrets = append(task.Spec.GetContainer().Secrets, &api.SecretReference{SecretId: id})
	task.Spec.ResourceReferences = append(task.Spec.ResourceReferences, &api.ResourceReference{ResourceId: id, ResourceType: api.ResourceType_CONFIG})
}

func secret(id, value string) *api.Secret {
	return &api.Secret{Id: id, Spec: &api.SecretSpec{Annotations: &api.Annotations{Name: id}, Data: []byte(value)}}
}

// driverSecret returns a secret whose value comes from a driver.
func driverSecret(id string) *api.Secret {
	s := secret(id, "")
	s.Spec.Driver = &api.Driver{Name: "vault"}
	return s
}

// given returns driver values for a task, either reusable or task-specific.
func given(s *store.Snapshot, task *api.Task, reuse bool) []*api.Secret {
	var secrets []*api.Secret
	for ref := range model.SecretsOf(task.GetSpec()) {
		stored, ok := s.Secrets.Get(ref.ID)
		if !ok || stored.GetSpec().GetDriver() == nil {
			continue
		}
		secret := model.Shallow(stored)
		secret.Spec = model.Shallow(stored.GetSpec())
		secret.Spec.Data = []byte("hush")
		if !reuse {
			secret.Id, secret.Internal = model.SecretFor(ref.ID, task.GetId()), true
		}
		secrets = append(secrets, secret)
	}
	return secrets
}

func config(id, value string) *api.Config {
	return &api.Config{Id: id, Spec: &api.ConfigSpec{Annotations: &api.Annotations{Name: id}, Data: []byte(value)}}
}

func create(t testing.TB, s *store.Store, objects ...store.Object) {
	t.Helper()
	for _, o := range objects {
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
			t.Fatal(err)
		}
	}
}

func report(t testing.TB, s *store.Store, id string, state api.TaskState) {
	t.Helper()
	if _, err := store.Edit(t.Context(), s, id, nil, func(task *api.Task) error {
		task.Status = model.Shallow(task.GetStatus())
		task.Status.State = state
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
