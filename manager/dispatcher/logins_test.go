package dispatcher_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/internal/state"
)

// storeHelper stores a login for localhost:1/private that comes from f.
func (c *cluster) storeHelper(f func(context.Context) (string, error)) {
	c.helper = f
	extension, _ := state.Registration(state.RegistryLoginKind, c.store.Read().Extensions.Named)
	login, err := state.RegistryLoginResource(&skep.StoredRegistryLogin{Login: &skep.RegistryLogin{Scope: "localhost:1/private", Helper: "h"}})
	if err != nil {
		c.Fatal(err)
	}
	c.create(extension, login)
}

func (c *cluster) runHelper(ctx context.Context, _, _ string) (registry.Login, error) {
	password, err := c.helper(ctx)
	return registry.Login{Password: password}, err
}

func privateTask(id string) *api.Task {
	t := task(id, "n1")
	t.Spec.GetContainer().Image = "localhost:1/private/web"
	return t
}

// passwords records the password with which each task first reaches its node.
type passwords struct{ sync.Map }

func (p *passwords) script(t *api.Task) fake.Script {
	login, _ := registry.ParseLogin(t.GetSpec().GetContainer().GetPullOptions().GetRegistryAuth())
	p.LoadOrStore(t.Id, login.Password)
	return fake.Script{}
}

func (p *passwords) want(c *cluster, id, want string) {
	c.Helper()
	c.untilState(id, api.TaskState_RUNNING)
	if got, _ := p.Load(id); got != want || c.task(id).Spec.GetContainer().PullOptions != nil {
		c.Errorf("%s got the password %q, want %q, and is stored as %v", id, got, want, c.task(id).Spec)
	}
}

func TestHelperTokensAreSharedRenewedAndOutliveAFailure(t *testing.T) {
	inBubble(t, func(c *cluster) {
		var runs atomic.Int32
		c.storeHelper(func(context.Context) (string, error) {
			if n := runs.Add(1); n < 3 {
				return fmt.Sprint("token", n), nil
			}
			return "", errors.New("the issuer is down")
		})
		var got passwords
		m := c.machine("n1", got.script)
		defer m.stop()
		c.create(privateTask("t1"), privateTask("t2"))
		got.want(c, "t1", "token1")
		got.want(c, "t2", "token1")
		for _, id := range []string{"t3", "t4"} {
			advance(time.Hour)
			c.create(privateTask(id))
			got.want(c, id, "token2")
		}
		if n := runs.Load(); n != 3 {
			c.Errorf("the helper ran %d times, want 3", n)
		}
	})
}

func TestHungHelperDelaysOnlyItsTasksAndOnlyUntilItsTimeout(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.storeHelper(func(ctx context.Context) (string, error) {
			<-ctx.Done()
			return "", ctx.Err()
		})
		var got passwords
		m := c.machine("n1", got.script)
		defer m.stop()
		c.create(privateTask("private"), task("public", "n1"))
		got.want(c, "public", "")
		if state := c.task("private").GetStatus().GetState(); state != api.TaskState_ASSIGNED {
			c.Errorf("the task is %v before its helper has answered", state)
		}
		got.want(c, "private", "")
		if report := fmt.Sprint(c.logins.Refusals(c.Context(), c.store.Read())); !strings.Contains(report, "no answer within 10s") {
			c.Errorf("the refusals are %s", report)
		}

		advance(time.Hour)
		hurried, cancel := context.WithTimeout(c.Context(), 3*time.Second)
		defer cancel()
		if report := c.logins.Refusals(hurried, c.store.Read()); len(report) != 1 || hurried.Err() != nil {
			c.Errorf("a caller with a deadline got %v, %v", report, hurried.Err())
		}
	})
}
