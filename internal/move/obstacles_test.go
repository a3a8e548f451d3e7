package move

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

func TestASubpathDoesNotMoveToAnEngineThatIgnoresIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		subpath, from, to string
		isRefused         bool
	}{
		"an older destination": {subpath: "rows", from: "29.7.2", to: "20.10.24", isRefused: true},
		"a recent destination": {subpath: "rows", from: "29.7.2", to: "26.1.5"},
		"two older engines":    {subpath: "rows", from: "20.10.24", to: "20.10.24"},
		"no subpath":           {from: "29.7.2", to: "20.10.24"},
	} {
		swarm := backuptest.New(t, "db a data")
		swarm.EditNode("a", func(n *api.Node) { n.Description.Engine.EngineVersion = c.from })
		swarm.EditNode("b", func(n *api.Node) { n.Description.Engine.EngineVersion = c.to })
		swarm.Do(func(tx *store.Tx) error {
			svc, _ := tx.Services.Get("db")
			svc = proto.CloneOf(svc)
			svc.Spec.Task.GetContainer().Mounts[0].VolumeOptions = &api.Mount_VolumeOptions{Subpath: c.subpath}
			return tx.Update(svc)
		})
		plan, err := makePlan(t.Context(), swarm.Store.Read(), means{nodes: oneVolume{}}, &skep.PlanVolumeMovesRequest{Volume: "data", To: "b"})
		if err != nil {
			t.Fatal(err)
		}
		obstacles := strings.Join(plan.Obstacles, "\n")
		if strings.Contains(obstacles, "in place of its subpath") != c.isRefused || (obstacles != "") != c.isRefused {
			t.Errorf("%s: got the obstacles %q", name, obstacles)
		}
	}
}

func TestAShippedImageDoesNotMoveToANodeThatCannotPullIt(t *testing.T) {
	t.Parallel()
	swarm := backuptest.New(t, "db a data")
	swarm.EditNode("b", func(n *api.Node) {
		record := pair.RecordOf(n)
		record.Images = pair.Images{Problem: "the cause, and its cure"}
		n.Spec = pair.WithRecord(n, record).Spec
	})
	swarm.Do(func(tx *store.Tx) error {
		svc, _ := tx.Services.Get("db")
		svc = proto.CloneOf(svc)
		svc.Spec.Task.GetContainer().Image = state.ImageHost + "/db@sha256:1"
		return tx.Update(svc)
	})
	plan, err := makePlan(t.Context(), swarm.Store.Read(), means{nodes: oneVolume{}}, &skep.PlanVolumeMovesRequest{Volume: "data", To: "b"})
	if err != nil {
		t.Fatal(err)
	}
	if obstacles := strings.Join(plan.Obstacles, "\n"); !strings.Contains(obstacles, "cannot pull shipped images: the cause, and its cure") {
		t.Errorf("got the obstacles %q", obstacles)
	}
}

func TestAServiceDoesNotMoveToANodeWithoutItsCPUs(t *testing.T) {
	t.Parallel()
	for cpus, isRefused := range map[string]bool{"0-1": false, "4-7": true} {
		swarm := backuptest.New(t, "db a data")
		swarm.EditNode("b", func(n *api.Node) {
			record := pair.RecordOf(n)
			record.Needs.Met = state.NeedSetOf([]state.Need{state.NeedSwarmd, state.NeedLimits, state.NeedCPUs + "0-1"})
			n.Spec = pair.WithRecord(n, record).Spec
		})
		swarm.Do(func(tx *store.Tx) error {
			svc, _ := tx.Services.Get("db")
			svc = proto.CloneOf(svc)
			state.SetLimits(svc.Spec.Task.GetContainer(), state.Limits{CPUSet: cpus})
			return tx.Update(svc)
		})
		plan, err := makePlan(t.Context(), swarm.Store.Read(), means{nodes: oneVolume{}}, &skep.PlanVolumeMovesRequest{Volume: "data", To: "b"})
		if err != nil {
			t.Fatal(err)
		}
		obstacles := strings.Join(plan.Obstacles, "\n")
		if strings.Contains(obstacles, "lacks the CPUs 4-7, which service db needs") != isRefused || (obstacles != "") != isRefused {
			t.Errorf("%s: got the obstacles %q", cpus, obstacles)
		}
	}
}
