package healthreport_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/state/pair"
)

func TestHeadlineStatesTheWorstThing(t *testing.T) {
	t.Parallel()
	const pinned = " constraint=node.hostname==a"
	for steps, want := range map[string]string{
		"service web; task t1 RUNNING": "No problems found.",
		"service web":                  "Service web has no running task yet.",
		"node a state=down":            "Node a is down.",
		"node b state=down; service web; task t1 REJECTED":                                      "Service web is down (and 1 more problem).",
		"node a state=down; service web" + pinned:                                               "Service web is down, because node a is down.",
		"node a state=down; service web mode=global" + pinned:                                   "Service web is down, because node a is down.",
		"node a availability=drain; service web" + pinned + "; service db" + pinned:             "Services db and web are down.",
		"service web; task t1 RUNNING; service web image=two; task t1 SHUTDOWN; task t2 FAILED": "Service web is down.",
	} {
		w := newWorld(t)
		w.run(steps)
		// The state decides the exit status.
		isOutage := strings.HasPrefix(want, "Service") && strings.Contains(want, " down")
		if r := w.report(); r.Headline != want || (r.State == skep.ClusterHealthResponse_CRITICAL) != isOutage {
			t.Errorf("%s: got %v and %q, want %q", steps, r.State, r.Headline, want)
		}
	}
}

func TestWorseProblemDoesNotResolveTheOneThatItHides(t *testing.T) {
	t.Parallel()
	for kind, worsen := range map[problem.Kind]func(*world){
		problem.CertificateExpiring: func(w *world) { w.Wait(3 * day) },
		problem.RootExpiring:        func(w *world) { w.Wait(3 * day) },
		problem.DiskLow: func(w *world) {
			w.run("node a state=down")
			w.EngineDisks = []*skep.EngineDisk{{NodeId: "a", Error: "its swarmd is down"}}
			if problems := w.report().Problems; len(problems) != 1 {
				t.Errorf("got %v, want only that the node is down", problems)
			}
		},
		problem.SwarmdDown:    script("node a state=down"),
		problem.EngineProblem: script("node ad state=down"),
		problem.DiskFull:      func(w *world) { w.managers(3); w.Members[1].Reachability = skep.ManagerHealth_UNREACHABLE },
		problem.ManagerBehind: func(w *world) { w.Members[2].Reachability = skep.ManagerHealth_UNREACHABLE },

		problem.EngineNotJoined: script("node cd runtime=process host=c state=down"),
	} {
		w := newWorld(t)
		started := courses[kind].start.take(w, kind, kind.Severity())
		if worsen(w); !problem.Unresolved(w.report().Problems)[started.Id] {
			t.Errorf("%s counts as resolved by %v", started.Id, w.report().Problems)
		}
	}
}

func TestAdviceAfterARestoreWithANewEngine(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.run("node old host=shop addr=10.0.0.1; node new host=shop addr=10.0.0.1")
	w.plugin("old", "Network", "overlay")
	w.pair("m1", "new", pair.Record{})
	if problems := w.report().Problems; len(problems) > 0 {
		t.Errorf("got %v before the old engine is marked down, although swarmd has --engine", problems)
	}
	w.run("node old state=down addr=10.0.0.1")
	problems := w.report().Problems
	if len(problems) != 1 || problems[0].Next != "remove the old node with 'swarmctl node rm old'" {
		t.Errorf("got %v, want only the advice to remove the old node by its ID", problems)
	}
	if got := w.report().Headline; got != "The old node named shop is down." {
		t.Errorf("got %q, although the machine is up", got)
	}
}

func TestAdviceIsSafeToPaste(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.run(`node a host=$(x); service db bind=/srv/$HOME;x local-data=move; task t1 RUNNING; node a state=down; task t2 RUNNING`)
	var advice string
	for _, p := range w.report().Problems {
		advice += p.Next + "\n"
	}
	for _, want := range []string{`'swarmctl node rm a'`, `'swarmctl volume release "/srv/\$HOME;x" --node a'`} {
		if !strings.Contains(advice, want) {
			t.Errorf("got %s, want %s", advice, want)
		}
	}
}

func TestDrainDoesNotSilenceATaskThatWillNotReturn(t *testing.T) {
	t.Parallel()
	for _, steps := range []string{"task t1 FAILED; node a availability=drain", "node a availability=drain; task t1 SHUTDOWN"} {
		w := newWorld(t)
		w.run("service web restart=none constraint=node.hostname==a; task t1 RUNNING; " + steps)
		problems := w.report().Problems
		if len(problems) != 1 || problems[0].CausedBy != "" || !strings.Contains(problems[0].Next, "'swarmctl service restart web'") {
			t.Errorf("%s: got %v, want an outage of its own, with the advice to restart", steps, problems)
		}
	}
}

func TestDownNodeNamesAChangeOfAddress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		record       pair.Record
		down, advice string
	}{
		"the manager has moved":  {pair.Record{OnlyManager: "10.0.0.9:4242"}, "node a state=down; node ad state=down", "set --join-addr 10.0.0.1:4242"},
		"the manager has stayed": {pair.Record{OnlyManager: "10.0.0.1:4242"}, "node a state=down; node ad state=down", "start it again"},
		"the engine is cut off":  {pair.Record{Problem: "moved", AddressMismatch: true}, "node a state=down", "swarmd stop-containers"},
	} {
		w := newWorld(t)
		w.managers(1)
		w.pair("ad", "a", c.record)
		w.run(c.down)
		problems := w.report().Problems
		i := slices.IndexFunc(problems, func(p *skep.Problem) bool { return p.Id == problem.NodeDown.ID("a") })
		if i < 0 || !strings.Contains(problems[i].Next, c.advice) {
			t.Errorf("%s: got %v, want the advice %q", name, problems, c.advice)
		}
	}
}

func TestEngineThatIsDownOverItsAddressIsOneProblem(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{"it joined as 10.0.1.1", "the machine has started without its address 10.0.1.1"} {
		w := newWorld(t)
		w.managers(1)
		w.pair("ad", "a", pair.Record{Problem: reason, AddressMismatch: true})
		w.run("node a state=down")
		r := w.report()
		critical := slices.DeleteFunc(r.Problems, func(p *skep.Problem) bool { return p.Severity != skep.Problem_CRITICAL })
		if len(critical) != 1 || !strings.Contains(critical[0].Why, reason) || r.State != skep.ClusterHealthResponse_CRITICAL {
			t.Errorf("got %v with %v, want one critical problem because %s", r.State, critical, reason)
		}
		if !problem.Unresolved(critical)[problem.AddressMismatch.ID("a")] {
			t.Errorf("the mismatch counts as resolved by %v", critical)
		}
	}
}

func TestNewAddressFlagNeedsNoSecondRestart(t *testing.T) {
	t.Parallel()
	for _, kind := range []problem.Kind{problem.AddressMismatch, problem.NodeDown} {
		w := newWorld(t)
		w.managers(1)
		w.pair("ad", "a", pair.Record{Problem: "it joined as 10.0.1.1", ProblemCode: pair.ProblemNewFlag, AddressMismatch: true})
		if kind == problem.NodeDown {
			w.run("node a state=down")
		}
		got := w.problemText(kind.ID("a"))
		if !strings.Contains(got, "on a, "+problem.RejoinEngine) || strings.Contains(got, "a minute later") {
			t.Errorf("got %q", got)
		}
	}
}

func TestMachineWithoutAnAddressOnlyHasToWait(t *testing.T) {
	t.Parallel()
	for _, engineDown := range []bool{false, true} {
		w := newWorld(t)
		w.managers(1)
		w.pair("ad", "a", pair.Record{Problem: "the machine has started without its address 10.0.1.1", AddressMismatch: true})
		if engineDown {
			w.run("node a state=down")
		}
		var text string
		for _, p := range w.report().Problems {
			text += p.String()
		}
		misleads := strings.Contains(text, "outdated") || strings.Contains(text, "stop-containers")
		if misleads || !strings.Contains(text, "node a has no address yet") || !strings.Contains(text, "start by themselves") {
			t.Errorf("engine down %t: got %s", engineDown, text)
		}
	}
}
