package agent_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"skep/agent"
	"skep/agent/exec/fake"
	"skep/api"
)

// persistentExecutor is an executor that can list its tasks.
type persistentExecutor struct{ *fake.Executor }

func (p persistentExecutor) Tasks() ([]string, error) { return p.Running(), nil }

func (p persistentExecutor) Remove(_ context.Context, id string) error {
	p.End(id, 137)
	return nil
}

func TestOrphansRemovedBeforeFirstSession(t *testing.T) {
	bubble(t, func(t *testing.T) {
		machine := persistentExecutor{fake.New(fake.Config{})}
		m := &manager{assignments: func(_ int, send func(*api.AssignmentsMessage)) error {
			send(complete("1", assign("known"), assign("lost")))
			return nil
		}}
		storage := &agent.Memory{}
		w := run(t, m, machine, storage)
		advance(time.Second)
		w.stop()
		if err := storage.Write(nil, []string{"lost"}); err != nil {
			t.Fatal(err)
		}
		m.assignments = func(int, func(*api.AssignmentsMessage)) error { return nil } // send no assignments
		w = run(t, m, machine, storage)
		defer w.stop()
		advance(time.Second)
		if got := machine.Running(); !slices.Equal(got, []string{"known"}) {
			t.Errorf("%v run, want the task that the storage knows", got)
		}
	})
}
