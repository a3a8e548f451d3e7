package deployserver

import (
	"context"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

func TestRollbackToALostBuildIsRefused(t *testing.T) {
	t.Parallel()
	build := state.ImageHost + "/app/web@sha256:" + strings.Repeat("1", 64)
	for name, c := range map[string]struct{ onManager, onEngine, refused bool }{
		"a manager has it":  {onManager: true},
		"its engine has it": {onEngine: true},
		"no machine has it": {refused: true},
	} {
		f := stacktest.New(t, 1)
		f.Report("n0")
		f.EditRecord("n0", func(r *pair.Record) { r.Images.Served = true })
		f.Planner.Ask = func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error) {
			found := &skep.NodeMounts{}
			if c.onEngine {
				found.Images = map[string]*skep.ImageVolumes{"web": {}}
			}
			return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: found}}, nil
		}
		l := New(f.Planner, Config{LostImages: func(_ context.Context, images []string) []string {
			if c.onManager {
				return nil
			}
			return images
		}})
		r := f.Request([]*skep.StackPart{stacktest.ServicePart(stacktest.ContainerService("web", build, 1))})
		r.Options.Rollback, r.Options.Record = true, &skep.StackRecord{Id: "back", Restores: 3}
		r.Options.Deploy, r.Options.Services = &skep.DeployOptions{}, nil
		if !c.refused {
			if err := l.checkBuildsExist(t.Context(), r); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		_, err := l.Submit(t.Context(), r)
		if model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), "its build of revision 3, so nothing was changed") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
