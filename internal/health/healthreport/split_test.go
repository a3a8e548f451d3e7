package healthreport_test

import (
	"strings"
	"testing"
)

// startSplitReplicas spreads two replicas before they become part of a project, as release 0.5.0 did.
func (w *world) startSplitReplicas(options string) {
	w.run("service web replicas=2 local=data local-data=hold " + options)
	w.run("task t1 RUNNING; task t2 RUNNING; service web compose=true")
}

func (w *world) expectAdvice(want string) {
	w.t.Helper()
	if got := w.report().String(); !strings.Contains(got, want) {
		w.t.Errorf("the report lacks %q: %s", want, got)
	}
}

func TestSplitReplicaTakesItsOwnVolumesAlong(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startSplitReplicas("local=log{{.Task.Slot}} local=tmp{{.Task.Slot}}")
	w.expectAdvice("'swarmctl volume release data --node b && swarmctl volume move log2 --from b --to a && swarmctl service scale web=2'")
}

func TestIntendedCopiesAreNoSplit(t *testing.T) {
	t.Parallel()
	for _, option := range []string{"per-node=1", "spread=node.labels.zone", "local-data=move"} {
		w := newWorld(t)
		w.startSplitReplicas(option)
		if got := w.report().String(); strings.Contains(got, "split") {
			t.Errorf("with %s: %s", option, got)
		}
	}
}

func TestAdviceForVolumesOnTwoNodes(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]string{
		"wait 1s":                           "run 'swarmctl volume move y --from b --to a'",
		"service two constraint=node.id==b": "run 'swarmctl volume move x --from a --to b'",
		"node a availability=pause":         "run 'swarmctl volume move x --from a --to b'",
		"node b state=down":                 "start b; to start without the data, run 'swarmctl volume release y --node b'",

		"service one constraint=node.id==a; service two constraint=node.id==b": "mount only the volumes of one node",
	} {
		w := newWorld(t)
		w.run("service one local=x local-data=hold; service two local=y local-data=hold; task t1 RUNNING; task t2 RUNNING")
		w.run("service both local=x local=y local-data=hold; " + change + "; wait 2m")
		w.expectAdvice(want)
	}
}
