package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
)

func TestPlanNotesALabelThatMakesAToolStopTheContainer(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	labelled := func(image, key, value string) *skep.StackPart {
		spec := stacktest.ContainerService("app_db", image, 1)
		spec.Task.GetContainer().Labels = map[string]string{key: value}
		return stacktest.ServicePart(spec)
	}
	const backup, watchtower = "docker-volume-backup.stop-during-backup", "com.centurylinklabs.watchtower.enable"
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db", backup, "nightly")), "remove the label, and use Skep's backups")
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db", watchtower, "true")), "x-skep: {update: weekly}")
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db", watchtower, "false")), "")

	withData := labelled("db", backup, "nightly") // it stays stopped until the tool starts it
	withData.GetService().Spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}}
	if plan := f.MustPlan(withData).String(); strings.Contains(plan, "remove the label") {
		t.Errorf("the plan is %s", plan)
	}

	f.MustApply(labelled("db", backup, "true"))
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db:2", backup, "true")), "")
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db", "autoheal", "true")), "its label autoheal makes")
}
