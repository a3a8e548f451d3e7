package dockerapi

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/manager/orchestrator"
	"skep/store"
	"skep/store/loop/looptest"
)

// polled is a swarm with a site, and with a Traefik whose process has the ID 1.
type polled struct {
	*looptest.Cluster
	t       *testing.T
	handler *Handler
}

func newPolled(t *testing.T, options ...string) polled {
	t.Helper()
	c := looptest.New(orchestrator.Loop())
	c.Draw(t, "node a\nservice proxy image=traefik\ntask t1 a RUNNING\nservice web\ntask t2 a RUNNING\nservice worker\ntask t3 a RUNNING")
	c.Do(t, func(tx *store.Tx) error {
		proxy, _ := tx.Tasks.Get("t1")
		proxy = proto.CloneOf(proxy)
		proxy.Spec.GetContainer().Args = append(options, "--providers.swarm")
		proxy.Status.RuntimeStatus = &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: "abc"}}
		return tx.Update(proxy)
	})
	p := polled{c, t, New(Config{Store: func() *store.Store { return c.Store }})}
	p.handler.cgroupsOf = func(pid int) string { return map[int]string{1: "0::/docker-abc.scope"}[pid] }
	p.label("first")
	return p
}

func (p polled) label(value string) {
	p.Do(p.t, func(tx *store.Tx) error {
		web, _ := tx.Services.Get("web")
		web = proto.CloneOf(web)
		web.Spec.Annotations.Labels = map[string]string{"traefik.http.routers.web.rule": value}
		return tx.Update(web)
	})
}

func (p polled) expectDelay(ctx context.Context, want time.Duration, list func() ([]*api.Service, error)) {
	p.t.Helper()
	began := time.Now()
	if _, err := p.handler.withRoutes(ctx, list); err != nil {
		p.t.Fatal(err)
	}
	if delay := time.Since(began); delay != want {
		p.t.Errorf("the poll was held for %v, want %v", delay, want)
	}
}

func TestWhatEndsALongPoll(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(p polled, shutDown func())
		delay  time.Duration
	}{
		"nothing":             {func(polled, func()) {}, maxLongPoll},
		"a task of no site":   {func(p polled, _ func()) { p.Draw(p.t, "task t3 FAILED") }, maxLongPoll},
		"a task of a site":    {func(p polled, _ func()) { p.Draw(p.t, "task t2 FAILED") }, time.Second},
		"a label":             {func(p polled, _ func()) { p.label("second") }, time.Second},
		"a removed site":      {func(p polled, _ func()) { p.Draw(p.t, "remove service web") }, time.Second},
		"the end of a swarmd": {func(_ polled, shutDown func()) { shutDown() }, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				ctx, shutDown := context.WithCancel(WithConnection(t.Context(), 1))
				defer shutDown()
				p := newPolled(t)
				p.expectDelay(ctx, 0, noServices)
				time.AfterFunc(time.Second, func() { c.change(p, shutDown) })
				p.expectDelay(ctx, c.delay, noServices)
				p.expectDelay(WithConnection(t.Context(), 1), 0, noServices)
			})
		})
	}
}

func TestWhosePollIsDelayed(t *testing.T) {
	t.Parallel()
	for option, c := range map[string]struct {
		pid   int
		delay time.Duration
	}{
		"--providers.swarm.httpClientTimeout=2m": {1, maxLongPoll},
		"--providers.swarm.httpClientTimeout=30": {1, 0},
		"--configFile=/options.yml":              {1, 0},
		"--providers.swarm.endpoint=tcp://relay": {2, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, ctx := newPolled(t, option), WithConnection(t.Context(), c.pid)
			p.expectDelay(ctx, 0, noServices)
			p.expectDelay(ctx, c.delay, noServices)
		})
	}
}

func TestPollWithOutdatedLabelsIsRepeatedAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newPolled(t), WithConnection(t.Context(), 1)
		p.expectDelay(ctx, 0, func() ([]*api.Service, error) {
			p.label("changed after the list was read")
			return nil, nil
		})
		p.expectDelay(ctx, 0, noServices)
		p.expectDelay(ctx, maxLongPoll, noServices)
	})
}

func TestStalledComparisonDoesNotProlongALongPoll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const stall = 3 * time.Second
		p, ctx := newPolled(t), WithConnection(t.Context(), 1)
		p.expectDelay(ctx, 0, noServices)
		var stalls atomic.Bool
		p.handler.store = func() *store.Store {
			if stalls.Swap(false) {
				<-time.After(stall)
			}
			return p.Store
		}
		time.AfterFunc(recheckInterval/2, func() { stalls.Store(true) })
		time.AfterFunc(recheckInterval+stall+maxRest/2, func() { p.label("second") })
		p.expectDelay(ctx, recheckInterval+stall+maxRest, noServices)
	})
}
