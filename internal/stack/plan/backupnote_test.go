package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestPlanNotesTheLastBackupForANewImage(t *testing.T) {
	t.Parallel()
	digest := func(digit string) string { return "@sha256:" + strings.Repeat(digit, 64) }
	image := func(name string) func(*skep.StackService) {
		return func(s *skep.StackService) { s.Spec.Task.GetContainer().Image = name }
	}
	withData := mounting(api.Mount_VOLUME, "app_data", "/var/db")
	notSaved := func(s *skep.StackService) {
		withData(s)
		s.Spec.Annotations.Labels[state.BackupLabel] = state.BackupOff
	}
	stackFile := func(s *skep.StackService) {
		withData(s)
		asStackFile(s)
	}
	for name, c := range map[string]struct {
		service func(*skep.StackService)
		next    string
		noted   bool
	}{
		"another tag":              {withData, "db:2" + digest("2"), true},
		"a new image for its tag":  {withData, "db:1" + digest("2"), true},
		"the same image":           {withData, "db:1" + digest("1"), false},
		"another tag of its image": {withData, "db:1.0" + digest("1"), false},
		"no data":                  {uninspected, "db:2" + digest("2"), false},
		"a cache":                  {notSaved, "db:2" + digest("2"), false},
		"a stack file":             {stackFile, "db:2" + digest("2"), false},
	} {
		f := stacktest.New(t, 1)
		f.Report("n0")
		first := imageDB(c.service, image("db:1"+digest("1")))
		if note := f.MustPlan(first).BackupNote; note != "" {
			t.Errorf("%s: the first deploy has the note %q", name, note)
		}
		f.MustApply(first)
		note := f.MustPlan(imageDB(c.service, newLevel, image(c.next))).BackupNote
		if strings.Contains(note, "it has no backup") != c.noted || strings.Contains(note, "--backup") != c.noted {
			t.Errorf("%s: got the note %q", name, note)
		}
	}
}
