//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"skep/api"
)

// writers create configs through every manager until the test finishes.
type writers struct {
	c *cluster

	mu    sync.Mutex
	names []string // of the acknowledged configs
}

func startWriters(c *cluster) *writers {
	w := &writers{c: c}
	var wg sync.WaitGroup
	for _, m := range c.managers {
		wg.Go(func() { w.run(c.t.Context(), m) })
	}
	c.t.Cleanup(wg.Wait)
	return w
}

func (w *writers) run(ctx context.Context, m *node) {
	pace := time.Tick(5 * time.Millisecond)
	for i := 0; ctx.Err() == nil; i++ {
		<-pace
		name := fmt.Sprintf("write-%s-%d", m.name, i)
		spec := &api.ConfigSpec{Annotations: &api.Annotations{Name: name}, Data: []byte(name)}
		if _, err := m.Control.CreateConfig(ctx, &api.CreateConfigRequest{Spec: spec}); err != nil {
			continue // a write that is in flight during a restart has an unknown outcome
		}
		w.mu.Lock()
		w.names = append(w.names, name)
		w.mu.Unlock()
	}
}

func (w *writers) acknowledged() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clip(w.names)
}

// await waits until n more writes are acknowledged.
func (w *writers) await(n int) {
	want := len(w.acknowledged()) + n
	w.c.eventually(func(context.Context) error {
		if got := len(w.acknowledged()); got < want {
			return fmt.Errorf("writes stalled at %d of %d", got, want)
		}
		return nil
	})
}

// verify checks that m has every acknowledged write.
func (w *writers) verify(m *node) {
	want, stored := w.acknowledged(), map[string]string{}
	for _, config := range must(m.Control.ListConfigs(w.c.context(), &api.ListConfigsRequest{}))(w.c.t).Configs {
		stored[config.Spec.Annotations.Name] = string(config.Spec.Data)
	}
	for _, name := range want {
		if stored[name] != name {
			w.c.t.Fatalf("%s lost acknowledged config %s: data is %q", m.name, name, stored[name])
		}
	}
}
