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

// reads returns what a task of a machine reads as a secret, "" for nothing.
func (m *machine) reads(task, secret string) string {
	got, err := m.executor.dependencies(task).Secret(secret)
	if err != nil {
		return ""
	}
	return string(got.GetSpec().GetData())
}

func TestDriverSecretsArePerTaskAndRevoked(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.drive(func(_ context.Context, secret, task string) (string, bool, error) {
			return secret + " for " + task, true, nil
		})
		m := c.machine("n1", nil)
		defer m.stop()
		c.create(driven("s1"), task("t1", "n1", "s1"), task("t2", "n1", "s1"))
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

// Drivers may make a new value for each question, and keep it until somebody gives it back.
func TestADriverIsAskedOnceForASecretInTwoFiles(t *testing.T) {
	inBubble(t, func(c *cluster) {
		var asked atomic.Int32
		c.drive(func(context.Context, string, string) (string, bool, error) {
			return fmt.Sprint("value ", asked.Add(1)), true, nil
		})
		m := c.machine("n1", nil)
		defer m.stop()
		c.create(driven("s1"), task("t1", "n1", "s1", "s1"))
		c.untilState("t1", api.TaskState_RUNNING)
		if n := asked.Load(); n != 1 {
			c.Errorf("it was asked %d times", n)
		}
	})
}

// A driver that hangs, or does not know the secret, keeps those tasks waiting that need it, and their
// status says why. All others run, and those too once it answers.
func TestFailingDriverDelaysOnlyItsTasks(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.drive(func(ctx context.Context, secret, _ string) (string, bool, error) {
			if secret == "hangs" {
				<-ctx.Done()
				return "", false, ctx.Err()
			}
			return "", false, errors.New("driver \"vault\" refuses it")
		})
		m := c.machine("n1", nil)
		defer m.stop()
		c.create(driven("s1"), driven("hangs"), task("t1", "n1", "s1"), task("t2", "n1", "hangs"), task("t3", "n1"))
		c.untilState("t3", api.TaskState_RUNNING)
		c.until("its status says why t1 waits", func() bool {
			return c.task("t1").GetStatus().GetErr() == `waits for secret s1: driver "vault" refuses it`
		})
		before := c.task("t1")
		pass(time.Minute)
		if c.task("t1") != before {
			c.Errorf("that it goes on waiting was written again: %v", c.task("t1"))
		}
		for _, id := range []string{"t1", "t2"} {
			if got := c.task(id).GetStatus().GetState(); got != api.TaskState_ASSIGNED {
				c.Errorf("%s is %v without its secret", id, got)
			}
		}
		c.desire("t2", api.TaskState_SHUTDOWN) // a task that is to end needs no secret for that
		c.untilState("t2", api.TaskState_SHUTDOWN)
		c.drive(func(context.Context, string, string) (string, bool, error) { return "hush", false, nil })
		c.untilState("t1", api.TaskState_RUNNING)
		if err := c.task("t1").GetStatus().GetErr(); err != "" || m.reads("t1", "s1") != "hush" {
			c.Errorf("t1 runs with the error %q and reads %q", err, m.reads("t1", "s1"))
		}
	})
}

// A task that has begun keeps what it needs to start when another manager leads: that one asks the driver
// before it sends the first message, which replaces all that a node has.
func TestStartingTaskKeepsSecretAcrossFailover(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.drive(func(context.Context, string, string) (string, bool, error) { return "hush", true, nil })
		m := c.machine("n1", func(*api.Task) fake.Script { return fake.Script{Preparing: time.Minute} })
		defer m.stop()
		c.create(driven("s1"), task("t1", "n1", "s1"))
		c.untilState("t1", api.TaskState_PREPARING)
		c.stop()
		pass(time.Second)
		c.lead()
		c.until("it has another session", func() bool { return m.sessionsSoFar() == 2 })
		for range 20 {
			pass(100 * time.Millisecond)
			if got := m.reads("t1", "s1"); got != "hush" {
				c.Fatalf("t1 reads %q after the change", got)
			}
		}
		c.untilState("t1", api.TaskState_RUNNING)
	})
}

// The value may be another by then, and the stored secret, by which nodes say what they hold, still the same.
func TestTaskUsesSecretFetchedByNewLeader(t *testing.T) {
	inBubble(t, func(c *cluster) {
		gives := func(value string) driver {
			return func(context.Context, string, string) (string, bool, error) { return value, false, nil }
		}
		c.drive(gives("old"))
		m := c.machine("n1", func(*api.Task) fake.Script { return fake.Script{Preparing: time.Minute} })
		defer m.stop()
		c.create(driven("s1"), task("t1", "n1", "s1"))
		c.untilState("t1", api.TaskState_PREPARING)
		c.stop()
		pass(time.Second)
		c.drive(gives("new"))
		c.lead()
		c.untilState("t1", api.TaskState_RUNNING)
		if got := m.reads("t1", "s1"); got != "new" {
			c.Errorf("t1 reads %q", got)
		}
	})
}

// What the driver's words are for is people: they are cut like any status.
func TestLongDriverErrorIsTruncated(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.drive(func(context.Context, string, string) (string, bool, error) {
			return "", false, errors.New(strings.Repeat("long ", 10_000))
		})
		m := c.machine("n1", nil)
		defer m.stop()
		c.create(driven("s1"), task("t1", "n1", "s1"))
		c.until("its status says why", func() bool { return c.task("t1").GetStatus().GetErr() != "" })
		if n := len(c.task("t1").GetStatus().GetErr()); n > 5000 {
			c.Errorf("the status holds %d bytes of it", n)
		}
	})
}
