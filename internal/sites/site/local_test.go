package site

import (
	"errors"
	"testing"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func TestReachedLocally(t *testing.T) {
	t.Parallel()
	named := func(name, stack string) *api.Annotations {
		return &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: stack}}
	}
	onOverlay := func(name, stack, image string) *api.Service {
		return &api.Service{Id: name, Spec: &api.ServiceSpec{Annotations: named(name, stack), Task: &api.TaskSpec{
			Runtime:  &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}},
			Networks: []*api.NetworkAttachmentConfig{{Target: "overlay"}},
		}}}
	}
	for name, c := range map[string]struct {
		overlayOf, neighbourOf, neighbour string
		attachable, onlyOverlay, want     bool
	}{
		"private overlay":        {overlayOf: "shop", neighbourOf: "shop", neighbour: "db", want: true},
		"no local network":       {overlayOf: "shop", neighbourOf: "shop", neighbour: "db", onlyOverlay: true},
		"attachable":             {overlayOf: "shop", neighbourOf: "shop", neighbour: "db", attachable: true},
		"external overlay":       {neighbourOf: "shop", neighbour: "db"},
		"Traefik in the project": {overlayOf: "shop", neighbourOf: "shop", neighbour: "traefik"},
		"joined by another":      {overlayOf: "shop", neighbourOf: "edge", neighbour: "proxy"},
	} {
		web := onOverlay("web", "shop", "web")
		if !c.onlyOverlay {
			state.SetHostSettings(web.Spec.Task.GetContainer(), state.HostSettings{Networks: []state.LocalNetwork{{Name: "proxy"}}})
		}
		overlay := &api.Network{Id: "overlay", Spec: &api.NetworkSpec{Annotations: named("back", c.overlayOf), Attachable: c.attachable}}
		s := store.NewLocal(store.Config{Now: time.Now})
		if err := s.Update(t.Context(), func(tx *store.Tx) error {
			return errors.Join(tx.Create(overlay), tx.Create(web), tx.Create(onOverlay("other", c.neighbourOf, c.neighbour)))
		}); err != nil {
			t.Fatal(err)
		}
		if got := ReachedLocally(s.Read(), web); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
