package deployserver

import (
	"errors"
	"slices"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/model"
	"skep/store"
)

// serviceOnNetwork returns a service on the network "shared".
func serviceOnNetwork(stack, name string, container *api.ContainerSpec) *api.Service {
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: stack}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}, Networks: []*api.NetworkAttachmentConfig{{Target: "shared"}}},
	}
	return &api.Service{Id: name, Spec: spec}
}

func swarmWith(t *testing.T, services ...*api.Service) *store.Snapshot {
	t.Helper()
	s := store.NewLocal(store.Config{Now: time.Now})
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		errs := []error{
			tx.Create(&api.Node{Id: "a", Description: &api.NodeDescription{Hostname: "m1"}}),
			tx.Create(&api.Network{Id: "shared", Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: "shared"}}}),
		}
		for _, v := range services {
			errs = append(errs, tx.Create(v))
		}
		return errors.Join(errs...)
	})
	if err != nil {
		t.Fatal(err)
	}
	return s.Read()
}

func TestSiteNeedsTheServersThatItCalls(t *testing.T) {
	t.Parallel()
	s := swarmWith(t, serviceOnNetwork("shop", "web", &api.ContainerSpec{Env: []string{"API_URL=http://api:8000"}}),
		serviceOnNetwork("shop", "api", &api.ContainerSpec{}), serviceOnNetwork("shop", "bot", &api.ContainerSpec{}))
	got := withCalled(s, &skep.StackDeploy{Listening: []string{"api", "bot"}}, depends.Graph{"api": {{Service: "db"}}}, []string{"web"})
	if want := []string{"web", "api", "db"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOutageCountsOnlyForNeededServices(t *testing.T) {
	t.Parallel()
	d := &skep.StackDeploy{Stack: "shop", Listening: []string{"db", "queue", "storage"}}
	d.Unattended = &skep.UnattendedDeploy{Held: true, Deferred: []string{"worker"}, Sites: []*skep.AwaitedSite{{Service: "web"}}}
	d.Services = []*skep.DeployedService{{Name: "worker", Changed: true}, {Name: "storage"}}
	s := swarmWith(t,
		serviceOnNetwork("shop", "web", &api.ContainerSpec{Env: []string{"DB_URL=postgres://db:5432"}}),
		serviceOnNetwork("shop", "worker", &api.ContainerSpec{Env: []string{"QUEUE_URL=amqp://queue:5672"}}),
		serviceOnNetwork("shop", "db", &api.ContainerSpec{}), serviceOnNetwork("shop", "queue", &api.ContainerSpec{}),
		serviceOnNetwork("shop", "storage", &api.ContainerSpec{}))
	if got := neededForVerdict(s, d); !slices.Equal(got, []string{"web", "db"}) {
		t.Errorf("while the visitors are held: got %q", got)
	}
	d.Unattended.Held = false
	if got := neededForVerdict(s, d); !slices.Equal(got, []string{"worker", "web", "queue", "db"}) {
		t.Errorf("after their release: got %q", got)
	}
}
