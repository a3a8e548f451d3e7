package healthreport_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/state/pair"
)

// problemText returns the reason and the advice of the problem with that ID, or "".
func (w *world) problemText(id string) string {
	for _, p := range w.report().Problems {
		if p.Id == id {
			return p.Why + ": " + p.Next
		}
	}
	return ""
}

func TestVersionsOfWorkersCount(t *testing.T) {
	w := newWorld(t)
	w.Members[0].Version = "0.13.0"
	w.editNode("b", func(n *api.Node) { n.Description.Engine = &api.EngineDescription{EngineVersion: "29.7.2"} })
	w.pair("ad", "a", pair.Record{})
	for version, want := range map[string]string{
		"":       "",
		"0.1.0":  "0.1.0 on a, 0.13.0 on m1",
		"0.11.0": "0.11.0 on a, 0.13.0 on m1",
		"0.13.0": "",
	} {
		w.editNode("ad", func(n *api.Node) { n.Description.Engine.EngineVersion = version })
		if got, _, _ := strings.Cut(w.problemText(problem.MixedVersions.ID("")), ":"); got != want {
			t.Errorf("version %q: got %q, want %q", version, got, want)
		}
	}
}

func TestAdviceForOneMachine(t *testing.T) {
	w := newWorld(t)
	w.managers(1)
	w.run("remove node a; remove node b; remove node m2; remove node m3")
	w.Absences = map[string]problem.FlapHistory{"m1": {Since: w.Cluster.Now(), Count: 3}}
	for id, want := range map[string]string{
		problem.OneManager.ID(""):     ": run three managers: add a machine with 'swarmctl node add --manager ssh://USER@HOST'",
		problem.NodeFlapping.ID("m1"): ": check its power, memory and network",
	} {
		if got := w.problemText(id); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want it to end in %q", id, got, want)
		}
	}
}

func TestRefusedManagerIsToldToUpgrade(t *testing.T) {
	w := newWorld(t)
	w.Members[1].Reachability, w.Members[1].Version = skep.ManagerHealth_UNREACHABLE, "0.11.0"
	if got := w.problemText(problem.NodeDown.ID("m2")); !strings.Contains(got, "it runs Skep 0.11.0, which is too old") {
		t.Errorf("got %q", got)
	}
}
