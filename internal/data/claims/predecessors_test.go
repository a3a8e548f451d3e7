package claims

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/model/swarmname"
	"skep/store"
)

func TestOnlyAnotherImageSupersedesAPredecessor(t *testing.T) {
	t.Parallel()
	report := &skep.VolumeReport{ComposePredecessors: []*skep.ComposePredecessor{
		{Project: "shop", Service: "db.main", Tag: "db:1", Digests: []string{"old"}},
		{Project: "shop", Service: "archive", Tag: "db:1", Digests: []string{"older"}},
		{Project: "shop-outside", Service: "hub", Tag: "db:1", Digests: []string{"outside"}},
	}}
	for _, c := range []struct {
		images map[string]string // by the key of a service
		want   bool
	}{
		{map[string]string{"db.main": "db:1@old"}, false},
		{map[string]string{"db.main": "db:1@new"}, true},
		{map[string]string{"db.main": "db:2@new"}, true},
		{map[string]string{"db.main": "db:1@older"}, true},
		{map[string]string{"tools": "db:1@old"}, false},
		{map[string]string{"tools": "db:1@new"}, true},
		{map[string]string{"tools": "db:1@new", "db.main": "db:1@old"}, true},
		{map[string]string{"tools": "db:1@older"}, false},
		{map[string]string{"archive": "db:1@older"}, false},
		{map[string]string{"archive": "db:1@new"}, true},
		{map[string]string{"web": "web:1@new"}, false},
		{map[string]string{"hub": "db:1@outside"}, false},
		{map[string]string{"tools": "db:1@outside"}, true},
	} {
		for _, onlyPulls := range []bool{false, true} {
			s := storeWithImages(t, report, c.images, onlyPulls)
			superseded := len(NewIndex(s).ComposePredecessors(s, "shop")[0].Digests) == 0
			if superseded != (c.want && !onlyPulls) {
				t.Errorf("with %v, in jobs that only pull: %t: superseded is %t", c.images, onlyPulls, superseded)
			}
		}
	}
}

func TestOnlyItsOwnServiceSupersedesAPredecessorFromOutside(t *testing.T) {
	t.Parallel()
	report := &skep.VolumeReport{ComposePredecessors: []*skep.ComposePredecessor{
		{Project: "shop-outside", Service: "hub", Tag: "hub:1", Digests: []string{"old"}},
	}}
	for _, c := range []struct {
		key, image string
		want       bool
	}{
		{"hub", "hub:1@old", false},
		{"hub", "hub:1@new", true},
		{"tools", "hub:1@new", false},
	} {
		s := storeWithImages(t, report, map[string]string{c.key: c.image}, false)
		superseded := len(NewIndex(s).ComposePredecessors(s, "shop-outside")[0].Digests) == 0
		if superseded != c.want {
			t.Errorf("with %s for %s: superseded is %t", c.image, c.key, superseded)
		}
	}
}

// storeWithImages returns a store with the report of one node, and with the stack shop.
func storeWithImages(t *testing.T, report *skep.VolumeReport, images map[string]string, onlyPulls bool) *store.Snapshot {
	t.Helper()
	labels := map[string]string{model.StackLabel: "shop"}
	if onlyPulls {
		labels[state.HeldLabel] = "true"
	}
	s := store.NewLocal(store.Config{})
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		for key, image := range images {
			if err := tx.Create(&api.Service{Id: key, Spec: &api.ServiceSpec{
				Annotations: &api.Annotations{Name: swarmname.OfService("shop", key), Labels: labels},
				Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}},
			}}); err != nil {
				return err
			}
		}
		if err := tx.Create(&api.Node{Id: "a"}); err != nil {
			return err
		}
		return Request{NodeID: "a"}.Record(tx, report)
	})
	if err != nil {
		t.Fatal(err)
	}
	return s.Read()
}
