package deployclient

import (
	"fmt"
	"testing"

	"skep/api"
	"skep/internal/project/compose"
)

func TestServicesShareOnlyEqualBuilds(t *testing.T) {
	t.Parallel()
	var services []compose.Service
	for _, s := range []struct{ name, image, target string }{
		{"cron", "app:latest", ""}, {"dev", "app", "dev"}, {"web", "app", "prod"}, {"worker", "app", "prod"},
		{"db", "postgres", ""},
	} {
		service := compose.Service{Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Name: s.name},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: s.image}}},
		}}
		if s.target != "" {
			service.Build = &compose.Build{Service: s.name, Image: s.image, Flags: []string{"--target=" + s.target}}
		}
		services = append(services, service)
	}
	var got [][]string
	for _, b := range groupBuilds(services, func(*compose.Build) bool { return true }) {
		var users []string
		for _, s := range b.users {
			users = append(users, s.Spec.Annotations.Name)
		}
		got = append(got, users)
	}
	if want := "[[dev cron] [web worker]]"; fmt.Sprint(got) != want {
		t.Errorf("the builds have the users %v, want %s", got, want)
	}
}
