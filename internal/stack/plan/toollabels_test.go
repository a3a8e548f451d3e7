package plan_test

import (
	"testing"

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
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db", watchtower, "true")), "swarmctl up --pull always")
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db", watchtower, "false")), "")

	f.MustApply(labelled("db", backup, "true"))
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db:2", backup, "true")), "")
	stacktest.ExpectWarning(t, f.MustPlan(labelled("db", "autoheal", "true")), "its label autoheal makes")
}
