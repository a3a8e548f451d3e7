package pairingserver_test

import (
	"cmp"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/internal/machine/pairing/pairingserver"
	"skep/internal/state/pair"
	"skep/store"
)

func TestAwait(t *testing.T) {
	t.Parallel()
	withEngine := &api.NodeDescription{Engine: &api.EngineDescription{Plugins: []*api.PluginDescription{pair.EnginePlugin()}}}
	for name, c := range map[string]struct {
		description *api.NodeDescription
		down        bool
		// age is the time since the swarmd has joined, and pairedAfter that until it is paired, if it ever is.
		age, pairedAfter, want time.Duration
	}{
		"it is paired soon":         {description: withEngine, pairedAfter: 3 * time.Second, want: 3 * time.Second},
		"it has not registered yet": {pairedAfter: 3 * time.Second, want: 3 * time.Second},
		"it is never paired":        {description: withEngine, want: 45 * time.Second},
		"it has failed for long":    {description: withEngine, age: time.Minute},
		"it is down":                {description: withEngine, down: true},
		"it has no engine":          {description: &api.NodeDescription{}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := store.NewLocal(store.Config{Now: time.Now})
				write := func(f func(*store.Tx) error) {
					if err := st.Update(t.Context(), f); err != nil {
						t.Error(err)
					}
				}
				swarmd := &api.Node{Id: "swarmd", Description: c.description, Status: &api.NodeStatus{}}
				if c.down {
					swarmd.Status.State = api.NodeStatus_DOWN
				}
				write(func(tx *store.Tx) error { return tx.Create(swarmd) })
				<-time.After(c.age)
				pairing := time.AfterFunc(cmp.Or(c.pairedAfter, time.Hour)-time.Millisecond, func() {
					write(func(tx *store.Tx) error {
						stored, _ := tx.Nodes.Get("swarmd")
						return errors.Join(tx.Update(pair.WithRecord(stored, pair.Record{Engine: "engine"})),
							tx.Create(pair.WithRecord(&api.Node{Id: "engine"}, pair.Record{Swarmd: "swarmd"})))
					})
				})
				defer pairing.Stop()
				began := time.Now()
				if err := pairingserver.Await(t.Context(), st, time.Now); err != nil || time.Since(began) != c.want {
					t.Errorf("got %v after %v, want a wait of %v", err, time.Since(began), c.want)
				}
			})
		})
	}
}
