package dispatcher_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
)

// reads returns the secret value visible to a task, or "" if there is none.
func (m *machine) reads(task, secret string) string {
	got, err := m.executor.dependencies(task).Secret(secret)
	if err != nil {
		return ""
	}
	return string(got.GetSpec().GetData())
}

func TestDriverSecretsArePerTaskAndRevoked(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.setDriver(func(_ context.Context, secret, task string) (string, bool, error) {
			return secret + " for " + task, true, nil
		})
		m := c.machine("n1", nil)
		defer m.stop()
		c.create(driverSecret("s1"), task("t1", "n1", "s1"), task("t2", "n1", "s1"))
		for _, id := range []string{"t1", "t2"} {
			c.untilState(id, api.TaskState_RUNNING)
			if got, want := m.reads(id, "s1"), "s1 for "+id; got != want {
				c.Errorf("%s reads %q, want %q", id, got, want)
			}
		}
		c.desire("t1", api.TaskState_SHUTDOWN)
		c.until("the secret of t1 is gone", func() bool { return m.reads("t1", "s1") == "" })
		if got := m.reads("t2", "s1"); got != "s1 for t2" {
			c.Errorf("t2 reads %q after the end of t1", got)
		}
	})
}

// A driver may lease a new value on every request.
func TestSecretMountedTwiceIsFetchedOnce(t *testing.T) {
	inBubble(t, func(c *cluster) {
		var asked atomic.Int32
		c.setDriver(func(context.Context, string, string) (string, bool, error) {
			return fmt.Sprint("value ", asked.Add(1)), true, nil
		})
		m := c.machine("n1", nil)
		defer m.stop()
		c.create(driverSecret("s1"), task("t1", "n1", "s1", "s1"))
		c.untilState("t1", api.TaskState_RUNNING)
		if n := asked.Load(); n != 1 {
			c.Errorf("it was asked %d times", n)
		}
	})
}

// A hung or failing driver delays only the tasks that need its secret, and their status gives the
// reason. They start once the driver responds.
func TestFailingDriverDelaysOnlyItsTasks(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.setDriver(func(ctx context.Context, secret, _ string) (string, bool, error) {
			if secret == "hangs" {
				<-ctx.Done()
				return "", false, ctx.Err()
			}
			return "", false, errors.New("driver \"vault\" refuses it")
		})
		m := c.machine("n1", nil)
		defer m.stop()
		c.create(driverSecret("s1"), driverSecret("hangs"), task("t1", "n1", "s1"), task("t2", "n1", "hangs"), task("t3", "n1"))
		c.untilState("t3", api.TaskState_RUNNING)
		c.until("its status says why t1 waits", func() bool {
			return c.task("t1").GetStatus().GetErr() == `waits for secret s1: driver "vault" refuses it`
		})
		before := c.task("t1")
		advance(time.Minute)
		if c.task("t1") != before {
			c.Errorf("that it goes on waiting was written again: %v", c.task("t1"))
		}
		for _, id := range []string{"t1", "t2"} {
			if got := c.task(id).GetStatus().GetState(); got != api.TaskState_ASSIGNED {
				c.Errorf("%s is %v without its secret", id, got)
			}
		}
		c.desire("t2", api.TaskState_SHUTDOWN) // stopping does not need the secret
		c.untilState("t2", api.TaskState_SHUTDOWN)
		c.setDriver(func(context.Context, string, string) (string, bool, error) { return "hush", false, nil })
		c.untilState("t1", api.TaskState_RUNNING)
		if err := c.task("t1").GetStatus().GetErr(); err != "" || m.reads("t1", "s1") != "hush" {
			c.Errorf("t1 runs with the error %q and reads %q", err, m.reads("t1", "s1"))
		}
	})
}

// The first message from a new leader replaces all of a node's assignments, so the leader must
// fetch a starting task's secret before sending it.
func TestStartingTaskKeepsSecretAcrossFailover(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.setDriver(func(context.Context, string, string) (string, bool, error) { return "hush", true, nil })
		m := c.machine("n1", func(*api.Task) fake.Script { return fake.Script{Preparing: time.Minute} })
		defer m.stop()
		c.create(driverSecret("s1"), task("t1", "n1", "s1"))
		c.untilState("t1", api.TaskState_PREPARING)
		c.stop()
		advance(time.Second)
		c.lead()
		c.until("it has another session", func() bool { return m.sessionsSoFar() == 2 })
		for range 20 {
			advance(100 * time.Millisecond)
			if got := m.reads("t1", "s1"); got != "hush" {
				c.Fatalf("t1 reads %q after the change", got)
			}
		}
		c.untilState("t1", api.TaskState_RUNNING)
	})
}

// The driver's value may change while the stored secret, which nodes use to resume, stays the same.
func TestTaskUsesSecretFetchedByNewLeader(t *testing.T) {
	inBubble(t, func(c *cluster) {
		gives := func(value string) driver {
			return func(context.Context, string, string) (string, bool, error) { return value, false, nil }
		}
		c.setDriver(gives("old"))
		m := c.machine("n1", func(*api.Task) fake.Script { return fake.Script{Preparing: time.Minute} })
		defer m.stop()
		c.create(driverSecret("s1"), task("t1", "n1", "s1"))
		c.untilState("t1", api.TaskState_PREPARING)
		c.stop()
		advance(time.Second)
		c.setDriver(gives("new"))
		c.lead()
		c.untilState("t1", api.TaskState_RUNNING)
		if got := m.reads("t1", "s1"); got != "new" {
			c.Errorf("t1 reads %q", got)
		}
	})
}

// Driver errors are truncated like any other status text.
func TestLongDriverErrorIsTruncated(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.setDriver(func(context.Context, string, string) (string, bool, error) {
			return "", false, errors.New(strings.Repeat("long ", 10_000))
		})
		m := c.machine("n1", nil)
		defer m.stop()
		c.create(driverSecret("s1"), task("t1", "n1", "s1"))
		c.until("its status says why", func() bool { return c.task("t1").GetStatus().GetErr() != "" })
		if n := len(c.task("t1").GetStatus().GetErr()); n > 5000 {
			c.Errorf("the status holds %d bytes of it", n)
		}
	})
}
