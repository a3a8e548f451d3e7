package inventorynode

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/state"
)

const maxFailingComposeChecks = 100

// failingComposeChecks returns the checks of those services of a project whose running containers are all unhealthy.
func failingComposeChecks(ctx context.Context, e *localengine.Engine, project string, ofCompose []container.Summary) []*skep.FailingComposeCheck {
	var checks []*skep.FailingComposeCheck
	for _, c := range unhealthyServices(project, ofCompose) {
		r, err := e.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil || r.Container.Config == nil || r.Container.Config.Healthcheck == nil {
			continue // it may be gone by now
		}
		test := r.Container.Config.Healthcheck.Test
		checks = append(checks, &skep.FailingComposeCheck{
			Service: c.Labels[localengine.ComposeServiceLabel], Container: localengine.NameOf(c), TestSha256: state.CheckTestSum(test),
			FromImage: slices.Equal(test, e.ImageCheck(ctx, r.Container.Image).Test),
		})
	}
	return checks
}

// unhealthyServices returns one container of each such service, sorted by service.
func unhealthyServices(project string, ofCompose []container.Summary) []container.Summary {
	if project == "" {
		return nil
	}
	byService := map[string][]container.Summary{}
	for _, c := range ofCompose {
		if localengine.IsComposeService(c) && c.Labels[localengine.ComposeProjectLabel] == project && c.State == container.StateRunning {
			service := c.Labels[localengine.ComposeServiceLabel]
			byService[service] = append(byService[service], c)
		}
	}
	mayWork := func(c container.Summary) bool { return !strings.HasSuffix(c.Status, "(unhealthy)") }
	var unhealthy []container.Summary
	for _, service := range slices.Sorted(maps.Keys(byService)) {
		if !slices.ContainsFunc(byService[service], mayWork) {
			unhealthy = append(unhealthy, byService[service][0])
		}
	}
	return unhealthy[:min(len(unhealthy), maxFailingComposeChecks)]
}
