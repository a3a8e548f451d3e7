package claims

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/swarmname"
)

func TestOnlyAnotherImageSupersedesAPredecessor(t *testing.T) {
	t.Parallel()
	predecessor := &skep.ComposePredecessor{Project: "shop", Service: "db.main", Tag: "db:1", Digests: []string{"old"}}
	for _, c := range []struct {
		key, image string
		want       bool
	}{
		{"db.main", "db:1@old", false},
		{"db.main", "db:1@new", true},
		{"db.main", "db:2@new", true},
		{"tools", "db:1@old", false},
		{"tools", "db:1@new", true},
		{"web", "web:1@new", false},
	} {
		svc := &api.Service{Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Name: swarmname.OfService("shop", c.key)},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: c.image}}},
		}}
		if got := supersedes(svc, predecessor); got != c.want {
			t.Errorf("%s with %s: got %v", c.key, c.image, got)
		}
		svc.Spec.Annotations.Labels = map[string]string{state.HeldLabel: "true"}
		if supersedes(svc, predecessor) {
			t.Errorf("%s with %s: a job that only pulls supersedes it", c.key, c.image)
		}
	}
}
