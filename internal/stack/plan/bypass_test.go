package plan_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/internal/stack/stacktest"
)

func TestOnlyTheFirstPlanMarksAPortThatBypassesTheProxy(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	for _, step := range []struct {
		image     string
		published uint32
		warns     bool
	}{{"web:1", 22, false}, {"web:1", 8000, true}, {"web:2", 8000, false}} {
		spec := stacktest.ContainerService("web", step.image, 1)
		spec.Annotations.Labels["traefik.http.routers.web.rule"] = "Host(`shop.test`)"
		spec.Annotations.Labels["traefik.http.services.web.loadbalancer.server.port"] = "8000"
		spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 8080, TargetPort: step.published, PublishMode: api.PortConfig_HOST}}}
		warnings := f.MustPlan(stacktest.ServicePart(spec)).Changes[0].Warnings
		if slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, "bypass the proxy") }) != step.warns {
			t.Errorf("%+v: got %q", step, warnings)
		}
		f.MustApply(stacktest.ServicePart(spec))
	}
}
