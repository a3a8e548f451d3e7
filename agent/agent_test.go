package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/agent"
	"skep/agent/exec"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/manager/assignments"
	"skep/store"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestAssignmentGapReopensStream(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{assignments: func(n int, send func(*api.AssignmentsMessage)) error {
			if n == 1 {
				send(complete("1", assign("a")))
				send(incremental("7", "8", withdraw("a"))) // sequence gap
				return nil
			}
			send(complete("1", assign("a")))
			send(incremental("1", "2", assign("b")))
			return nil
		}}
		machine := machine()
		w := run(t, m, machine, nil)
		defer w.stop()
		advance(time.Minute)
		if m.opened() != 2 || m.sessions() != 1 {
			t.Errorf("%d streams in %d sessions, want 2 in 1", m.opened(), m.sessions())
		}
		if got := machine.Running(); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("%v run", got)
		}
	})
}

func TestRepeatedGapsEndSession(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(incremental("7", "8"))
			return nil
		}}
		w := run(t, m, machine(), nil)
		defer w.stop()
		synctest.Wait()
		if m.opened() > 4 {
			t.Errorf("%d streams were opened without delay", m.opened())
		}
		advance(time.Minute)
		if m.sessions() < 2 {
			t.Error("the session did not end")
		}
	})
}

func TestFallbackToTasksRPC(t *testing.T) {
	bubble(t, func(t *testing.T) {
		next := make(chan []*api.Task)
		m := &manager{tasks: func(send func(*api.TasksMessage)) error {
			send(&api.TasksMessage{Tasks: []*api.Task{task("a"), task("b")}})
			send(&api.TasksMessage{Tasks: <-next})
			return nil
		}}
		machine := machine()
		w := run(t, m, machine, nil)
		defer w.stop()
		synctest.Wait()
		if got := machine.Running(); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("%v run", got)
		}
		next <- []*api.Task{task("b")}
		synctest.Wait()
		if got := machine.Running(); !slices.Equal(got, []string{"b"}) {
			t.Errorf("%v run", got)
		}
	})
}

func TestRegistrationTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{silent: true}
		w := run(t, m, machine(), nil)
		defer w.stop()
		advance(5*time.Second + 50*time.Millisecond)
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.began) != 2 {
			t.Fatalf("%d sessions were tried", len(m.began))
		}
		if waited := m.began[1].Sub(m.began[0]); waited != 5*time.Second+50*time.Millisecond {
			t.Errorf("the second attempt came after %v", waited)
		}
	})
}

func TestRegistrationTimeoutGrows(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{silent: true}
		w := run(t, m, machine(), nil)
		defer w.stop()
		advance(time.Minute)
		m.mu.Lock()
		defer m.mu.Unlock()
		for i, want := range []time.Duration{5 * time.Second, 10 * time.Second, 20 * time.Second, 20 * time.Second} {
			if got := m.began[i+1].Sub(m.began[i]).Truncate(time.Second); got != want {
				t.Errorf("attempt %d lasted %v, want %v", i+1, got, want)
			}
		}
	})
}

func TestHeartbeatTimeoutAdaptsToSlowManager(t *testing.T) {
	for name, c := range map[string]struct {
		period   time.Duration
		lags     []time.Duration
		sessions int
	}{
		"sudden silence": {5 * time.Second, []time.Duration{0, 6 * time.Second}, 2},
		"growing lag":    {5 * time.Second, []time.Duration{2 * time.Second, 7 * time.Second, 19 * time.Second}, 1},
		"large swarm":    {25 * time.Second, []time.Duration{0, 30 * time.Second}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				lags := make(chan time.Duration, len(c.lags))
				for _, lag := range c.lags {
					lags <- lag
				}
				close(lags)
				m := &manager{period: c.period, lag: func() time.Duration { return <-lags }}
				m.assignments = func(int, func(*api.AssignmentsMessage)) error { return nil }
				w := run(t, m, machine(), nil)
				defer w.stop()
				advance(2 * time.Minute)
				if got := m.sessions(); got != c.sessions {
					t.Errorf("got %d sessions, want %d", got, c.sessions)
				}
			})
		})
	}
}

func TestCancelledHeartbeatDoesNotHideWhySessionEnded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		beating := make(chan struct{})
		m := &manager{lag: sync.OnceValue(func() time.Duration { close(beating); return time.Hour })}
		m.assignments = func(int, func(*api.AssignmentsMessage)) error {
			<-beating
			return status.Error(codes.Unavailable, "the leader changed")
		}
		w := run(t, m, machine(), nil)
		defer w.stop()
		advance(6 * time.Second)
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.closed) == 0 || !strings.HasPrefix(m.closed[0].Error(), "assignments: ") {
			t.Errorf("sessions ended with %v, want the error of the assignments stream first", m.closed)
		}
	})
}

func TestStatusReportsAreBatched(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{slow: time.Second, assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1", assign("a"), assign("b"), assign("c")))
			return nil
		}}
		w := run(t, m, fake.New(fake.Config{Script: func(*api.Task) fake.Script {
			return fake.Script{Preparing: 100 * time.Millisecond, Starting: 100 * time.Millisecond}
		}}), nil)
		defer w.stop()
		advance(time.Minute)
		for id, state := range m.reported() {
			if state != api.TaskState_RUNNING {
				t.Errorf("%s was last reported %v", id, state)
			}
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.reports) > 3 {
			t.Errorf("%d reports, one at a time within 1 s each", len(m.reports))
		}
		if last := m.reports[len(m.reports)-1]; len(last) != 3 {
			t.Errorf("the last report has %d statuses, want the newest of each task", len(last))
		}
	})
}

func TestFailedReportIsResent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{answer: status.Error(codes.Unavailable, "no leader"), assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1", assign("a")))
			return nil
		}}
		w := run(t, m, machine(), nil)
		defer w.stop()
		advance(time.Second)
		if m.sessions() < 2 {
			t.Fatalf("%d sessions", m.sessions())
		}
		m.mu.Lock()
		m.answer, m.reports = nil, nil
		m.mu.Unlock()
		advance(20 * time.Second)
		if got := m.reported()["a"]; got != api.TaskState_RUNNING {
			t.Errorf("a was reported %v", got)
		}
	})
}

func TestSessionsReuseConnection(t *testing.T) {
	for _, c := range []struct {
		name  string
		ended error
		lines int
	}{
		{"another manager leads", status.Error(codes.Aborted, "node must disconnect"), 1},
		{"the manager is gone", status.Error(codes.Unavailable, "EOF"), 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m := &manager{}
				m.assignments = func(n int, send func(*api.AssignmentsMessage)) error {
					if n == 1 {
						return c.ended
					}
					send(complete("1"))
					return nil
				}
				w := run(t, m, machine(), nil)
				advance(time.Second)
				w.stop()
				if m.sessions() != 2 || m.lines != c.lines {
					t.Errorf("%d sessions over %d connections, want 2 over %d", m.sessions(), m.lines, c.lines)
				}
			})
		})
	}
}

func TestKnownStatusIsNotResent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{}
		known := task("known")
		m.assignments = func(n int, send func(*api.AssignmentsMessage)) error {
			if n == 2 {
				m.mu.Lock()
				defer m.mu.Unlock()
				known = proto.CloneOf(known)
				for _, report := range m.reports {
					for _, u := range report {
						if u.GetTaskId() == "known" {
							known.Status = u.GetStatus()
						}
					}
				}
				known.Status.AppliedBy = "m1"
				m.reports = nil
			}
			send(complete("1", change(known), assign("lost")))
			if n == 1 {
				<-time.After(time.Minute)
				return status.Error(codes.Aborted, "another manager leads")
			}
			return nil
		}
		w := run(t, m, machine(), nil)
		advance(2 * time.Minute)
		w.stop()
		if got := m.reported(); len(got) != 1 || got["lost"] != api.TaskState_RUNNING {
			t.Errorf("the second manager received %v, want only new statuses", got)
		}
	})
}

func TestSessionIDIsReused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{assignments: func(n int, send func(*api.AssignmentsMessage)) error {
			send(complete("1"))
			if n == 1 {
				return status.Error(codes.Aborted, "node must disconnect")
			}
			return nil
		}}
		w := run(t, m, machine(), nil)
		defer w.stop()
		advance(time.Second)
		if m.sessions() != 2 || m.request(0).GetSessionId() != "" || m.request(1).GetSessionId() != "session1" {
			t.Errorf("%d sessions, last request: %v", m.sessions(), m.request(m.sessions()-1))
		}
	})
}

// mutableExecutor is an executor whose node description can change.
type mutableExecutor struct {
	*fake.Executor
	mu   sync.Mutex
	cpus int64
}

func (d *mutableExecutor) Describe(context.Context) (*api.NodeDescription, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &api.NodeDescription{Hostname: "h", Resources: &api.Resources{NanoCpus: d.cpus}}, nil
}

func TestDescriptionChangeRestartsSession(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1"))
			return nil
		}}
		machine := &mutableExecutor{Executor: machine(), cpus: 1}
		w := run(t, m, machine, nil)
		defer w.stop()
		advance(5 * time.Minute)
		if m.sessions() != 1 {
			t.Fatalf("%d sessions though nothing changed", m.sessions())
		}
		machine.mu.Lock()
		machine.cpus = 2
		machine.mu.Unlock()
		advance(21 * time.Second)
		if m.sessions() != 2 || m.request(1).GetDescription().GetResources().GetNanoCpus() != 2 {
			t.Errorf("%d sessions, last request: %v", m.sessions(), m.request(m.sessions()-1))
		}
		machine.mu.Lock()
		machine.cpus = 3
		machine.mu.Unlock()
		w.Refresh()
		advance(0)
		if m.sessions() != 3 {
			t.Error("Refresh did not look at the description")
		}
	})
}

func TestAdoptedTaskWaitsForSecrets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		with := task("a")
		with.Spec.GetContainer().Secrets = []*api.SecretReference{{SecretId: "s"}}
		storage := &agent.Memory{}
		write(t, storage, nil, []agent.Record{{ID: "a", Task: with, Status: &api.TaskStatus{State: api.TaskState_PREPARING}}})
		ready := make(chan struct{})
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			<-ready
			send(complete("1", change(with), &api.AssignmentChange{Assignment: &api.Assignment{Item: &api.Assignment_Secret{Secret: &api.Secret{Id: "s.a", Spec: &api.SecretSpec{Data: []byte("own")}}}}}))
			return nil
		}}
		machine := &secretExecutor{Executor: machine(), secret: "s"}
		w := run(t, m, machine, storage)
		defer w.stop()
		advance(10*time.Second + time.Millisecond)
		if got := machine.Running(); len(got) != 0 {
			t.Fatalf("tasks %v are running without their secret", got)
		}
		close(ready)
		synctest.Wait() // without waiting for a retry
		if got := machine.Running(); len(got) != 1 {
			t.Fatalf("task is not running; reported state: %v", m.reported())
		}
		if got := machine.got(); got != "own" {
			t.Errorf("it read %q", got)
		}
	})
}

// An assignment set over 4 MiB arrives in parts: running and prepared tasks first, then their
// dependencies.
func TestSecretInLaterAssignmentPart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		with := task("a")
		with.Status.State = api.TaskState_PREPARING
		with.Spec.GetContainer().Secrets = []*api.SecretReference{{SecretId: "s"}}
		storage := &agent.Memory{}
		write(t, storage, nil, []agent.Record{{ID: "a", Task: with, Status: with.GetStatus()}})
		managers := store.NewLocal(store.Config{})
		objects := []store.Object{with, &api.Secret{Id: "s", Spec: &api.SecretSpec{Data: []byte("late")}}}
		for i := range 5 {
			running := task(fmt.Sprint("running", i))
			running.Status.State = api.TaskState_RUNNING
			running.Spec.GetContainer().Env = []string{strings.Repeat("x", 900<<10)}
			objects = append(objects, running)
		}
		for _, o := range objects {
			if err := managers.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
				t.Fatal(err)
			}
		}
		parts := assignments.NewSet("n").Complete(managers.Read())
		if len(parts) != 2 {
			t.Fatalf("%d parts, want 2", len(parts))
		}
		goOn := make(chan struct{})
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(parts[0])
			<-goOn
			send(parts[1])
			return nil
		}}
		machine := &secretExecutor{Executor: machine(), secret: "s"}
		w := run(t, m, machine, storage)
		defer w.stop()
		advance(10*time.Second + time.Millisecond)
		if got := m.reported()["a"]; got != api.TaskState_PREPARING {
			t.Errorf("reported state before the secret arrived: %v", got)
		}
		close(goOn)
		synctest.Wait() // without waiting for a retry
		if got := machine.got(); got != "late" {
			t.Errorf("task read %q; reported state: %v", got, m.reported()["a"])
		}
	})
}

// secretExecutor is an executor whose tasks read a secret in Prepare.
type secretExecutor struct {
	*fake.Executor
	secret string
	mu     sync.Mutex
	read   string
}

func (r *secretExecutor) Controller(task *api.Task, deps exec.Dependencies) (exec.Controller, error) {
	c, err := r.Executor.Controller(task, deps)
	return &secretController{c, r, deps}, err
}

func (r *secretExecutor) got() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.read
}

type secretController struct {
	exec.Controller
	machine *secretExecutor
	deps    exec.Dependencies
}

func (c *secretController) Prepare(ctx context.Context) error {
	secret, err := c.deps.Secret(c.machine.secret)
	if err != nil {
		return err
	}
	c.machine.mu.Lock()
	c.machine.read = string(secret.GetSpec().GetData())
	c.machine.mu.Unlock()
	return c.Controller.Prepare(ctx)
}

func TestMissingSecretFailsTask(t *testing.T) {
	bubble(t, func(t *testing.T) {
		with := task("a")
		with.Spec.GetContainer().Secrets = []*api.SecretReference{{SecretId: "s"}}
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1", change(with)))
			return nil
		}}
		w := run(t, m, &secretExecutor{Executor: machine(), secret: "s"}, nil)
		defer w.stop()
		advance(time.Minute)
		if got := m.reported()["a"]; got != api.TaskState_REJECTED {
			t.Errorf("unexpected reported state: %v", got)
		}
	})
}

// rejectingExecutor rejects every task.
type rejectingExecutor struct{ *fake.Executor }

func (rejectingExecutor) Controller(*api.Task, exec.Dependencies) (exec.Controller, error) {
	return nil, errors.New("unsupported runtime")
}

func TestUnsupportedTaskIsRejected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		removed := make(chan struct{})
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1", assign("a")))
			<-removed
			send(incremental("1", "2", withdraw("a")))
			return nil
		}}
		storage := &agent.Memory{}
		w := run(t, m, rejectingExecutor{machine()}, storage)
		defer w.stop()
		advance(time.Second)
		if got := m.reported()["a"]; got != api.TaskState_REJECTED {
			t.Errorf("unexpected reported state: %v", got)
		}
		close(removed)
		advance(time.Second)
		if left, _ := storage.Load(); len(left) != 0 {
			t.Errorf("left in the storage: %v", left)
		}
	})
}

func TestRemovalResumesAfterRestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		machine, storage := machine(), &agent.Memory{}
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1", assign("a"), assign("b")))
			return nil
		}}
		w := run(t, m, machine, storage)
		advance(time.Second)
		w.stop()
		write(t, storage, nil, []agent.Record{{ID: "a", Gone: true}})
		m.assignments = func(int, func(*api.AssignmentsMessage)) error { return nil } // send no assignments
		w = run(t, m, machine, storage)
		defer w.stop()
		advance(time.Second)
		if got := machine.Running(); !slices.Equal(got, []string{"b"}) {
			t.Errorf("%v run", got)
		}
		if left, _ := storage.Load(); len(left) != 1 {
			t.Errorf("the storage has %v", left)
		}
	})
}

func TestTaskReassignedDuringRemoval(t *testing.T) {
	bubble(t, func(t *testing.T) {
		machine := fake.New(fake.Config{Script: func(*api.Task) fake.Script { return fake.Script{Stopping: time.Minute} }})
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1", assign("a")))
			elapsed := time.After(time.Second)
			<-elapsed
			send(incremental("1", "2", withdraw("a")))
			send(incremental("2", "3", assign("a")))
			return nil
		}}
		w := run(t, m, machine, nil)
		defer w.stop()
		advance(5 * time.Minute)
		if got := machine.Running(); !slices.Equal(got, []string{"a"}) {
			t.Errorf("%v run", got)
		}
	})
}

// fullStorage simulates a full disk.
type fullStorage struct {
	agent.Memory
	mu   sync.Mutex
	full bool
}

func (b *fullStorage) Write(changed []agent.Record, deleted []string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.full {
		return errors.New("no space left on device")
	}
	return b.Memory.Write(changed, deleted)
}

func TestAlongsideOutlastsSessionsOnlyOnAFullDisk(t *testing.T) {
	for name, c := range map[string]struct {
		refusal error
		want    int32
	}{
		"the node's disk is full":   {nil, 1},
		"the leader's disk is full": {status.Error(codes.Unavailable, "write: no space left on device"), 1},
		"there is no leader":        {status.Error(codes.Unavailable, "no leader"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var started, running atomic.Int32
				m := &manager{refusal: c.refusal, assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
					send(complete("1", assign("a")))
					return nil
				}}
				m.alongside = func(ctx context.Context, _ grpc.ClientConnInterface) {
					started.Add(1)
					running.Add(1)
					<-ctx.Done()
					running.Add(-1)
				}
				storage := &fullStorage{full: true}
				w := run(t, m, machine(), storage)
				defer w.stop()
				advance(time.Minute)
				if m.sessions() < 2 || started.Load() != c.want || running.Load() != c.want {
					t.Errorf("started %d times in %d sessions, and %d run; want %d", started.Load(), m.sessions(), running.Load(), c.want)
				}
				storage.mu.Lock()
				defer storage.mu.Unlock()
				storage.full = false
			})
		})
	}
}

func TestTaskIsStoredBeforeStart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		storage := &fullStorage{full: true}
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1", assign("a")))
			return nil
		}}
		machine := machine()
		w := run(t, m, machine, storage)
		defer w.stop()
		advance(time.Minute)
		if got := machine.Running(); len(got) != 0 {
			t.Errorf("%v run", got)
		}
		storage.mu.Lock()
		storage.full = false
		storage.mu.Unlock()
		advance(10 * time.Second)
		if got := machine.Running(); len(got) != 1 {
			t.Errorf("running tasks after disk space was freed: %v", got)
		}
		records, _ := storage.Load()
		if len(records) != 1 || records[0].Status.GetState() != api.TaskState_RUNNING || !proto.Equal(records[0].Task, task("a")) {
			t.Errorf("the storage has %v", records)
		}
	})
}
