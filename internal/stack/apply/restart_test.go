package apply_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
)

// script returns a project's service whose image exposes no port.
func script(restart skep.StackService_Restart, edits ...func(*skep.StackService)) *skep.StackPart {
	spec := stacktest.ContainerService("app_script", "script", 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	spec.Task.Restart = &api.RestartPolicy{Condition: api.RestartPolicy_ON_FAILURE}
	part := stacktest.ServicePart(spec)
	part.GetService().Restart = restart
	part.GetService().MountFacts = &skep.MountFacts{Image: &skep.ImageVolumes{ServesNothing: true}}
	for _, edit := range edits {
		edit(part.GetService())
	}
	return part
}

func TestWhichServicesStayDown(t *testing.T) {
	t.Parallel()
	const explicit, never, unset = skep.StackService_AS_IN_SPEC, skep.StackService_NEVER, skep.StackService_ONLY_A_SERVER
	exposing := func(s *skep.StackService) { s.MountFacts.Image.ServesNothing = false }
	uninspected := func(s *skep.StackService) { s.MountFacts.Image = nil }
	routed := func(s *skep.StackService) {
		s.Spec.Task.GetContainer().Labels = map[string]string{"caddy": "shop.test"}
	}
	checked := func(s *skep.StackService) {
		s.Spec.Task.GetContainer().Healthcheck = &api.HealthConfig{Test: []string{"CMD", "true"}}
	}
	for name, c := range map[string]struct {
		beforeUpgrade, before, next *skep.StackPart
		staysDown                   bool
	}{
		"no policy":              {next: script(unset), staysDown: true},
		"on-failure":             {next: script(explicit)},
		"no, in a server":        {next: script(never, exposing), staysDown: true},
		"a port of the image":    {next: script(unset, exposing)},
		"a site":                 {next: script(unset, routed)},
		"a health check":         {next: script(unset, checked)},
		"an unknown image":       {next: script(unset, uninspected)},
		"a silent registry":      {before: script(unset), next: script(unset, uninspected), staysDown: true},
		"a removed policy":       {before: script(explicit), next: script(unset), staysDown: true},
		"an added policy":        {before: script(unset), next: script(explicit)},
		"deployed by 0.12.0":     {beforeUpgrade: script(explicit), next: script(unset)},
		"no, deployed by 0.12.0": {beforeUpgrade: script(explicit), next: script(never), staysDown: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 1)
			if c.beforeUpgrade != nil {
				f.MustApply(c.beforeUpgrade)
			}
			if err := f.Store.Update(t.Context(), featuregate.RecordRelease); err != nil {
				t.Fatal(err)
			}
			if c.before != nil {
				f.MustApply(c.before)
			}
			old, _ := f.Store.Read().Services.Named("app_script")
			spec := f.MustApply(c.next).Services[0].Spec
			if state.NoRestart(spec) != c.staysDown {
				t.Errorf("got the labels %v", spec.Annotations.Labels)
			}
			if old != nil && !model.SameTask(old.Spec.Task, spec.Task) {
				t.Error("the tasks are replaced")
			}
			if plan := f.MustPlan(c.next); plan.GetChanged() {
				t.Errorf("the same files change the service: %v", plan)
			}
		})
	}
}
