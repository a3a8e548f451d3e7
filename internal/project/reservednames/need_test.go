package reservednames

import (
	"testing"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// database returns the spec of a project's service with a volume, on the given networks.
func database(networks ...string) *api.ServiceSpec {
	container := &api.ContainerSpec{Mounts: []*api.Mount{{Type: api.Mount_VOLUME, Source: "shop_data", Target: "/data"}}}
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "shop_db", Labels: map[string]string{model.StackLabel: "shop", state.ComposeLabel: "true"}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
	}
	for _, name := range networks {
		spec.Task.Networks = append(spec.Task.Networks, &api.NetworkAttachmentConfig{Target: name})
	}
	return spec
}

func add(t *testing.T, s *store.Store, o store.Object) {
	t.Helper()
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
		t.Fatal(err)
	}
}

func TestOf(t *testing.T) {
	edited := func(edit func(*api.ServiceSpec)) *api.ServiceSpec {
		spec := database("host")
		edit(spec)
		return spec
	}
	for _, c := range []struct {
		name string
		spec *api.ServiceSpec
		want string
	}{
		{"only local networks", database(), "shop-db-1"},
		{"the host's network", database("host"), "shop-db-1"},
		{"an overlay", database("shop_default"), "shop-db-1"},
		{"container_name", edited(func(s *api.ServiceSpec) { s.Annotations.Labels[state.ContainerNameLabel] = "postgres" }), "postgres"},
		{"no data", edited(func(s *api.ServiceSpec) { s.Task.GetContainer().Mounts = nil }), ""},
		{"read-only data", edited(func(s *api.ServiceSpec) { s.Task.GetContainer().Mounts[0].Readonly = true }), ""},
		{"a stack file", edited(func(s *api.ServiceSpec) { delete(s.Annotations.Labels, state.ComposeLabel) }), ""},
		{"a job", edited(func(s *api.ServiceSpec) { s.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}} }), ""},
	} {
		if got := Of(c.spec); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
