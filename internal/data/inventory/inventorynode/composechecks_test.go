package inventorynode

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/internal/engine/localengine"
)

func TestUnhealthyServices(t *testing.T) {
	t.Parallel()
	const unhealthy = "Up 2 days (unhealthy)"
	of := func(project, service, status string) container.Summary {
		labels := map[string]string{localengine.ComposeProjectLabel: project, localengine.ComposeServiceLabel: service}
		return container.Summary{ID: service, Labels: labels, State: container.StateRunning, Status: status}
	}
	stopped, oneOff := of("shop", "web", "Exited (0) 2 days ago"), of("shop", "shell", unhealthy)
	stopped.State = container.StateExited
	oneOff.Labels[localengine.ComposeOneOffLabel] = "True"
	containers := []container.Summary{
		of("shop", "web", unhealthy), stopped, oneOff, of("shop", "api", unhealthy), of("shop", "api", unhealthy),
		of("shop", "worker", unhealthy), of("shop", "worker", "Up 2 days (healthy)"),
		of("shop", "db", "Up 1 second (health: starting)"), of("shop", "cache", "Up 2 days"), of("blog", "app", unhealthy),
	}
	var got []string
	for _, c := range unhealthyServices("shop", containers) {
		got = append(got, c.ID)
	}
	if want := []string{"api", "web"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
