package restore

import (
	"slices"
	"testing"

	"skep/api"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func TestServicesOfALocalNetworkFollowARestore(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	add := func(stack, name, node string, networks ...string) {
		var h state.HostSettings
		for _, network := range networks {
			h.Networks = append(h.Networks, state.LocalNetwork{Name: network})
		}
		c := &api.ContainerSpec{}
		state.SetHostSettings(c, h)
		task := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}
		pin.Add(task, node)
		annotations := &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: stack}}
		svc := &api.Service{Id: name, Spec: &api.ServiceSpec{Annotations: annotations, Task: task}}
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(svc) }); err != nil {
			t.Fatal(err)
		}
	}
	add("shop", "shop_db", "lost")
	add("shop", "shop_web", "lost", "proxy")
	add("edge", "edge_proxy", "lost", "proxy")
	add("dns", "dns_resolver", "lost", "lan")
	add("other", "other_web", "elsewhere", "proxy")

	got := slices.Sorted(slices.Values(withFollowers(s.Read(), []string{"shop_db"}, "lost")))
	if want := []string{"edge_proxy", "shop_db", "shop_web"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
