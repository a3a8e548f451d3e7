package plan_test

import (
	"context"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestCheckThatFailsUnderCompose(t *testing.T) {
	t.Parallel()
	wrong := []string{"CMD", "curl", "localhost:3000"}
	for name, c := range map[string]struct {
		test                []string
		fromImage, deployed bool
		service, want       string
	}{
		"the image's":       {service: "web", fromImage: true, want: "replace it with healthcheck: {test: COMMAND}"},
		"the files'":        {service: "web", test: wrong, want: "correct healthcheck.test, or turn it off with healthcheck: {disable: true}"},
		"corrected":         {service: "web", fromImage: true, test: []string{"CMD", "curl", "localhost"}},
		"disabled":          {service: "web", fromImage: true, test: []string{"NONE"}},
		"removed":           {service: "web"},
		"another service's": {service: "db", fromImage: true},
		"after the move":    {service: "web", fromImage: true, deployed: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 1)
			f.Report("n0")
			f.AskNode = func(_ context.Context, _ string, request *skep.NodeTakeInventory) (*skep.VolumeReport, error) {
				if request.ChecksOfProject != "app" {
					t.Errorf("got the request %v", request)
				}
				return &skep.VolumeReport{FailingComposeChecks: []*skep.FailingComposeCheck{
					{Service: c.service, Container: "app-web-1", TestSha256: state.CheckTestSum(wrong), FromImage: c.fromImage},
				}}, nil
			}
			spec := stacktest.ContainerService("app_web", "web", 1)
			spec.Annotations.Labels[state.ComposeLabel] = "true"
			spec.Task.GetContainer().Healthcheck = &api.HealthConfig{Test: c.test}
			if c.deployed {
				f.MustApply(stacktest.ServicePart(spec))
			}
			stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(spec)), c.want)
		})
	}
}
