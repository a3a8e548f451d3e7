package plan_test

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/stack/stacktest"
)

func TestReturnFromOutside(t *testing.T) {
	t.Parallel()
	const sameKey, otherKey = "app-outside_data", "app-outside_state"
	ranWith := func(service, volume string) []*skep.ComposePredecessor {
		return []*skep.ComposePredecessor{{Project: "app-outside", Service: service, Mounts: []*skep.WritableMount{{Source: volume, Target: "/app_data"}}}}
	}
	for name, test := range map[string]struct {
		volumes      []string
		predecessors []*skep.ComposePredecessor
		running      []*skep.ComposeContainer
		otherMounts  string
		lost         string
	}{
		"the same key":             {volumes: []string{sameKey}, predecessors: ranWith("hub", sameKey), lost: sameKey},
		"another key":              {volumes: []string{otherKey}, predecessors: ranWith("hub", otherKey), lost: otherKey},
		"a container never seen":   {volumes: []string{sameKey}, lost: sameKey},
		"a renamed service":        {volumes: []string{sameKey}, predecessors: ranWith("home", sameKey), lost: sameKey},
		"it still runs outside":    {volumes: []string{sameKey}, running: composeContainer("app-outside", "hub", sameKey), lost: sameKey},
		"another service stays":    {volumes: []string{sameKey}, running: composeContainer("app-outside", "home", sameKey)},
		"another service returned": {volumes: []string{sameKey}, otherMounts: sameKey},
		"the data was copied":      {volumes: []string{sameKey, "app_data"}, predecessors: ranWith("hub", sameKey)},
		"the volume was removed":   {predecessors: ranWith("hub", sameKey)},
	} {
		f := stacktest.New(t, 1)
		f.Report("n0")
		report := &skep.VolumeReport{ComposePredecessors: test.predecessors, ComposeContainers: test.running}
		for _, volume := range test.volumes {
			report.Volumes = append(report.Volumes, &skep.ReportedVolume{Name: volume})
		}
		answerPlansWith(f, report)
		parts := []*skep.StackPart{stacktest.ServicePart(volumeUser("app_hub", 1, "app_data"))}
		if test.otherMounts != "" {
			parts = append(parts, stacktest.ServicePart(volumeUser("app_home", 1, test.otherMounts)))
		}
		losses := f.MustPlan(parts...).Losses
		if test.lost == "" {
			if len(losses) > 0 {
				t.Errorf("%s: got %v", name, losses)
			}
			continue
		}
		if len(losses) != 1 || losses[0].Name != test.lost || !strings.HasSuffix(losses[0].Message, "data: {name: "+test.lost+", external: true}") {
			t.Errorf("%s: got %v, want the loss of %s", name, losses, test.lost)
		}
	}
}
