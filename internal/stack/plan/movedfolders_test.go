package plan_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestFolderThatWasMovedUnderATask(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		missing                 string
		ofOtherTask, isRollback bool
		isDeleted               bool
		wantLoss, wantRestart   bool
	}{
		"with files that the path lacks": {missing: "upload", wantLoss: true, wantRestart: true},
		"whose files were moved back":    {wantRestart: true},
		"of another service":             {missing: "upload", ofOtherTask: true},
		"that was deleted":               {isDeleted: true},
		"in a rollback":                  {missing: "upload", isRollback: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, spec := stacktest.New(t, 1), stacktest.ContainerService("app_web", "web", 1)
			spec.Annotations.Labels[state.ComposeLabel] = "true"
			spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_BIND, Source: "/srv/shop/storage", Target: "/storage"}}
			part := stacktest.ServicePart(spec)
			deployed := f.MustApply(part).Services[0]
			moved := &skep.MovedFolder{Path: "/srv/shop/storage", Former: "/srv/shop.old/storage", MissingFile: c.missing, TaskId: "other"}
			if c.isDeleted {
				moved.Former = ""
			}
			if !c.ofOtherTask {
				moved.TaskId = slices.Collect(f.Store.Read().TasksOf(deployed.Id))[0].Id
			}
			r := f.Request([]*skep.StackPart{part})
			r.Options.Rollback = c.isRollback
			r.Services[0].MountFacts = &skep.MountFacts{Moved: []*skep.MovedFolder{moved}}
			plan, err := f.Plan(t.Context(), r)
			if err != nil {
				t.Fatal(err)
			}
			hasLoss := slices.ContainsFunc(plan.Losses, func(l *skep.StackLoss) bool {
				return l.Name == "app_web:/storage" && strings.Contains(l.Message, "/srv/shop/storage was moved to /srv/shop.old/storage")
			})
			warns := strings.Contains(plan.String(), "swarmctl volume restore /srv/shop/storage")
			if warns != c.isDeleted {
				t.Errorf("it names the restore: %t, in %v", warns, plan)
			}
			restarts := plan.Changes[0].Rerun && len(plan.Changes[0].Replaced) == 1
			if hasLoss != c.wantLoss || restarts != c.wantRestart {
				t.Errorf("loss: %t, restart: %t, in %v", hasLoss, restarts, plan)
			}
		})
	}
}
