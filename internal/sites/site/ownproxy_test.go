package site

import (
	"errors"
	"testing"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

func TestNeedsOwnProxy(t *testing.T) {
	t.Parallel()
	service := func(name, overlay, bridge string) *api.Service {
		container := &api.ContainerSpec{Image: name}
		if bridge != "" {
			state.SetHostSettings(container, state.HostSettings{Networks: []state.LocalNetwork{{Name: bridge, Definition: &state.NetworkDefinition{}}}})
		}
		return &api.Service{Id: name, Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Name: name, Labels: map[string]string{state.ComposeLabel: "true"}},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}, Networks: []*api.NetworkAttachmentConfig{{Target: overlay}}},
		}}
	}
	for name, c := range map[string]struct {
		web, other  *api.Service
		own, hidden bool
	}{
		"no Traefik":               {web: service("web", "back", "edge"), other: service("db", "back", ""), own: true},
		"after proxy init":         {web: service("web", "back", "edge"), other: service("traefik", "proxy", ""), own: true, hidden: true},
		"a Traefik on its bridge":  {web: service("web", "back", "edge"), other: service("traefik", "front", "edge"), own: true, hidden: true},
		"a Traefik on its overlay": {web: service("web", "back", "edge"), other: service("traefik", "back", "")},
		"on the proxy's network":   {web: service("web", "proxy", "edge"), other: service("traefik", "proxy", "")},
		"on a bridge of that name": {web: service("web", "back", "proxy"), other: service("db", "back", ""), own: true},
		"with a Traefik on that":   {web: service("web", "back", "proxy"), other: service("traefik", "front", "proxy")},
		"on no local network":      {web: service("web", "proxy", ""), other: service("db", "back", "")},
	} {
		c.web.Spec.Annotations.Labels[routeOf(c.web.Spec).label("loadbalancer.server.port")] = "80"
		back := &api.Network{Id: "back", Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: "back"}, Attachable: true}}
		s := store.NewLocal(store.Config{Now: time.Now})
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return errors.Join(tx.Create(back), tx.Create(c.web), tx.Create(c.other)) }); err != nil {
			t.Fatal(err)
		}
		if own, hidden := NeedsOwnProxy(s.Read(), c.web), ReachedLocally(s.Read(), c.web); own != c.own || hidden != c.hidden {
			t.Errorf("%s: NeedsOwnProxy is %t, and ReachedLocally is %t", name, own, hidden)
		}
	}
}
