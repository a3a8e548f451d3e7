package backupserver_test

import (
	"errors"
	"testing"
	"time"

	"skep/api"
	"skep/internal/jobs/schedule"
)

func (f *fixture) mark(state api.NodeStatus_State, ids ...string) {
	for _, id := range ids {
		f.EditNode(id, func(n *api.Node) { n.Status.State = state })
	}
}

func (f *fixture) expectRuns(want uint64) {
	f.t.Helper()
	if got := schedule.LastRun(f.plan().Schedule).GetNumber(); got != want {
		f.t.Errorf("got %d runs, want %d", got, want)
	}
}

func TestSilentNode(t *testing.T) {
	t.Parallel()
	configured(t, "its copy goes on", one, func(f *fixture) {
		f.run(midStep)
		f.Lose("a")
		f.pass(time.Hour)
		f.expectResult("")
	})
	configured(t, "a pause that overran in a stall is repeated whole", shop, func(f *fixture) {
		f.fail("joint pause", errors.New("it could not be read within a pause of 30s"))
		f.run(midStep)
		f.mark(api.NodeStatus_DOWN, "a")
		f.fail("joint pause", nil)
		f.pass(time.Minute)
		f.mark(api.NodeStatus_READY, "a")
		f.pass(time.Hour)
		f.expectSteps("save data files", "save data files", "state", "forget data@a files@a swarm")
	})
	for name, ids := range map[string][]string{"engine": {"b"}, "machine": {"b", "bd"}} {
		configured(t, "another leader repeats the scheduled run when the "+name+" is back", two, func(f *fixture) {
			f.mark(api.NodeStatus_DOWN, ids...)
			f.pass(5 * time.Hour)
			f.expectResult("node b is down")
			f.resign()
			f.lead()
			f.mark(api.NodeStatus_READY, ids...)
			f.pass(time.Hour)
			f.expectResult("")
			f.expectRuns(2)
		})
	}
	configured(t, "a run by hand is not repeated", two, func(f *fixture) {
		f.Lose("b")
		f.run(time.Hour)
		f.mark(api.NodeStatus_READY, "b", "bd")
		f.pass(time.Hour)
		f.expectRuns(1)
	})
	configured(t, "the repeats end if each one brings the node down", two, func(f *fixture) {
		f.Lose("b")
		f.pass(4 * time.Hour)
		for range 5 {
			f.mark(api.NodeStatus_READY, "b", "bd")
			f.pass(midStep)
			f.Lose("b")
			f.pass(10 * time.Minute)
		}
		f.expectRuns(3)
	})
}
