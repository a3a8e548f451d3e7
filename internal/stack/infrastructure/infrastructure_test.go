package infrastructure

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
	"skep/store/collection"
)

// serviceOnNetwork returns a service on the network "shared".
func serviceOnNetwork(stack, name string, container *api.ContainerSpec, published ...uint32) *api.Service {
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: stack}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}, Networks: []*api.NetworkAttachmentConfig{{Target: "shared"}}},
		Endpoint:    &api.EndpointSpec{},
	}
	for _, port := range published {
		spec.Endpoint.Ports = append(spec.Endpoint.Ports, &api.PortConfig{PublishedPort: port})
	}
	return &api.Service{Id: name, Spec: spec}
}

func swarmWithRepository(t *testing.T, location string, services ...*api.Service) *store.Snapshot {
	t.Helper()
	s := store.NewLocal(store.Config{Now: time.Now})
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		errs := []error{
			tx.Create(&api.Node{Id: "a", Description: &api.NodeDescription{Hostname: "m1"}}),
			tx.Create(&api.Network{Id: "shared", Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: "shared"}}}),
			collection.BackupKeys().Put(tx, &skep.BackupKeys{Repository: &skep.BackupRepository{Location: location}}),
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

func TestInfrastructureOfAStack(t *testing.T) {
	t.Parallel()
	both := []string{"server", "helper"}
	for name, c := range map[string]struct {
		image, location string
		port            uint32
		neighboursStack string
		want            []string
	}{
		"an application":               {"app", "/backups", 8000, "blog", nil},
		"a storage":                    {"minio", "s3:http://m1:9000/b", 9000, "blog", both},
		"a storage on SSH's port":      {"sshd", "sftp:me@m1:/b", 22, "blog", both},
		"a storage on the web's port":  {"rest", "rest:https://localhost/b", 443, "shop", both},
		"SSH, and a storage elsewhere": {"gitea", "sftp:me@nas:/b", 22, "blog", nil},
		"Traefik":                      {"traefik:3", "/backups", 8080, "shop", both},
		"a proxy of other stacks":      {"caddy", "/backups", 443, "blog", both},
		"a proxy of its own stack":     {"caddy", "/backups", 443, "shop", nil},
	} {
		s := swarmWithRepository(t, c.location, serviceOnNetwork("shop", "server", &api.ContainerSpec{Image: c.image}, c.port),
			serviceOnNetwork("shop", "helper", &api.ContainerSpec{}), serviceOnNetwork(c.neighboursStack, "neighbour", &api.ContainerSpec{}))
		if got := Of(s, "shop", depends.Graph{"server": {{Service: "helper"}}}); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
