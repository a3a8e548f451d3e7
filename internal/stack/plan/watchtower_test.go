package plan_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
)

func TestPlanOfAMoveNotesWatchtower(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		project, label       string
		runs, deployed, want bool
	}{
		"a move":                       {project: "app", runs: true, want: true},
		"no Watchtower":                {project: "app"},
		"a new project":                {project: "other", runs: true},
		"a later deploy":               {project: "app", runs: true, deployed: true},
		"a service that has opted out": {project: "app", runs: true, label: "false"},
	} {
		f := stacktest.New(t, 1)
		spec := stacktest.ContainerService("app_web", "web", 1)
		spec.Task.GetContainer().Labels = map[string]string{state.WatchtowerEnableLabel: c.label}
		if c.deployed {
			f.MustApply(stacktest.ServicePart(spec))
		}
		node := slices.Collect(f.Store.Read().Nodes.All())[0].GetId()
		f.Report(node)
		report := &skep.VolumeReport{RunsWatchtower: c.runs, ComposePredecessors: []*skep.ComposePredecessor{{Project: c.project, Service: "web"}}}
		if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return claims.Request{NodeID: node}.Record(tx, report) }); err != nil {
			t.Fatal(err)
		}
		notes := strings.Join(f.MustPlan(stacktest.ServicePart(spec)).Notes, "\n")
		if strings.Contains(notes, "x-skep: {update: weekly}") != c.want {
			t.Errorf("%s: got the notes %q", name, notes)
		}
	}
}
