package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/lookup"
	"skep/internal/stack/stacktest"
)

// withTimezone mounts /etc/timezone, which is of the given kinds on n0, n1 and so on.
func withTimezone(kinds ...skep.NodePath_Kind) func(*skep.StackService) {
	return func(s *skep.StackService) {
		mounting(api.Mount_BIND, "/etc/timezone", "/etc/timezone")(s)
		for i, kind := range kinds {
			s.MountFacts.Paths = append(s.MountFacts.Paths, &skep.NodePath{NodeId: fmt.Sprint("n", i), Path: "/etc/timezone", Kind: kind})
		}
	}
}

func TestMissingTimezoneFileIsNotMounted(t *testing.T) {
	t.Parallel()
	const file, missing, silent = skep.NodePath_OTHER, skep.NodePath_MISSING, skep.NodePath_UNKNOWN
	const folder = skep.NodePath_LOCAL_FOLDER
	type kinds = []skep.NodePath_Kind
	for name, c := range map[string]struct {
		deploys []kinds // the service runs on n0
		mounted bool
	}{
		"present":               {[]kinds{{file, file}}, true},
		"missing":               {[]kinds{{missing, missing}}, false},
		"missing on one node":   {[]kinds{{file, missing}}, false},
		"no answer":             {[]kinds{{silent, silent}}, true},
		"another node lacks it": {[]kinds{{file, file}, {file, missing}}, true},
		"its node has lost it":  {[]kinds{{file, file}, {missing, file}}, false},
		"its node is silent":    {[]kinds{{missing, file}, {silent, file}}, false},
		"Compose left a folder": {[]kinds{{folder, folder}}, false},
		"a folder has appeared": {[]kinds{{missing, missing}, {folder, missing}, {folder, file}}, false},
		"it was created":        {[]kinds{{missing, file}, {file, file}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 2)
			f.Report("n0")
			f.Report("n1")
			var plan *skep.StackPlan
			for _, deploy := range c.deploys {
				plan = f.MustPlan(imageDB(uninspected, withTimezone(deploy...)))
				f.MustApply(imageDB(uninspected, withTimezone(deploy...)))
			}
			mounted := lookup.MountsSource(lookup.MountsOf(deployedDatabase(f).Spec.Task), "/etc/timezone")
			noted := strings.Contains(strings.Join(plan.Changes[0].Neutral, ""), "without the mount of /etc/timezone")
			if mounted != c.mounted || noted == c.mounted || len(plan.Losses) > 0 {
				t.Errorf("got %q and the plan %v", describeData(f), plan)
			}
		})
	}
}

func TestMissingTimezoneFileExcludesNoNode(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	const local = skep.NodePath_LOCAL_FOLDER
	f.MustApply(imageDB(withFolder(local, local), withTimezone(skep.NodePath_MISSING, skep.NodePath_OTHER)))
	if constraints := deployedDatabase(f).Spec.Task.GetPlacement().GetConstraints(); len(constraints) > 0 {
		t.Errorf("got the constraints %q", constraints)
	}
}
