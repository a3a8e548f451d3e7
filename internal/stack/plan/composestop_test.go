package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/plan"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestPlanSaysOnceThatComposeHasToStop(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	network := &api.NetworkSpec{Annotations: stacktest.Named("app_default"), DriverConfig: &api.Driver{Name: "overlay"}}
	parts := []*skep.StackPart{{Part: &skep.StackPart_Network{Network: network}}}
	report := &skep.VolumeReport{BridgeNetworks: []string{"app_default"}}
	for _, key := range []string{"db", "web"} {
		spec := stacktest.ContainerService("app_"+key, key, 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Task.Networks = []*api.NetworkAttachmentConfig{{Target: "app_default"}}
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_BIND, Source: "/mnt/" + key, Target: "/data"}}
		parts = append(parts, stacktest.ServicePart(spec))
		report.ComposeContainers = append(report.ComposeContainers,
			&skep.ComposeContainer{Name: key, Project: "app", Service: key, Mounts: []*skep.WritableMount{{Source: "/mnt/" + key}}})
	}
	answerPlansWith(f, report)
	const want = "Compose still runs the project app on n0: run 'docker compose -p app down' there before the deploy, without --volumes"
	p := f.MustPlan(parts...)
	if p.ComposeMustStop != want || plan.HasFaults(p) || len(p.Changes) != 3 || strings.Contains(fmt.Sprint(p.Changes), "docker compose") {
		t.Errorf("got %v", p)
	}
	if _, err := f.PredictValid(t.Context(), f.Request(parts)); err == nil {
		t.Error("a deploy was not refused")
	}

	web := parts[2].GetService().Spec.Task.GetContainer()
	web.Mounts = append(web.Mounts, &api.Mount{Type: api.Mount_VOLUME, Source: "typo", Target: "/x", VolumeOptions: &api.Mount_VolumeOptions{}})
	if p := f.MustPlan(parts...); !plan.HasFaults(p) || !strings.Contains(p.Problems[0].Message, "volume typo") || p.ComposeMustStop != want {
		t.Errorf("with a fault, got %v", p)
	}

	report.ComposeContainers = nil
	if got := f.MustPlan(parts...).ComposeMustStop; !strings.HasSuffix(got, "or 'docker network rm app_default' if Compose has not created that") {
		t.Errorf("with only the bridge, got %q", got)
	}
}
