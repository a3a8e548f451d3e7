package healthreport_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// startProject runs the service db of the stack shop, with the volume data, on the paired node a.
func (w *world) startProject() {
	w.run("service shop_db local=data; task t1 RUNNING")
	w.label("shop_db", map[string]string{model.StackLabel: "shop"})
	w.pair("ad", "a", pair.Record{})
}

// besideTask records a report of node a, after adding the volume and the container of startProject.
func (w *world) besideTask(report *skep.VolumeReport) {
	report.Volumes = []*skep.ReportedVolume{{Name: "data"}}
	report.Containers = []*skep.TaskContainer{{TaskId: "t1", State: skep.TaskContainer_RUNNING}}
	w.Do(w.t, func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
}

func composeDB(project string) []*skep.ComposeContainer {
	return []*skep.ComposeContainer{{Name: "old", Project: project, Service: "db", Mounts: []*skep.WritableMount{{Source: "data"}}}}
}

func TestEachComposeContainerIsOneProblemAtMost(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		report *skep.VolumeReport
		want   []problem.Kind
	}{
		"a duplicate on the data": {
			&skep.VolumeReport{ComposeContainers: composeDB("shop"), ComposeDuplicates: composeDB("shop")}, []problem.Kind{problem.TwoWriters},
		},
		"the same key outside":       {&skep.VolumeReport{ComposeDuplicates: composeDB("shop-outside")}, nil},
		"outside, and on the data":   {&skep.VolumeReport{ComposeContainers: composeDB("shop-outside")}, []problem.Kind{problem.TwoWriters}},
		"stopped in another project": {&skep.VolumeReport{StoppedComposeContainers: composeDB("blog")}, nil},
	} {
		w := newWorld(t)
		w.startProject()
		w.besideTask(test.report)
		var got []problem.Kind
		for _, p := range w.report().Problems {
			if kind, _ := problem.KindOf(p.Id); strings.Contains(p.What, "container old") {
				got = append(got, kind)
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestReportFromBeforeTheTaskShowsNoStoppedWriter(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startProject()
	report := &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "data"}}, StoppedComposeContainers: composeDB("shop")}
	w.Do(t, func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
	for _, p := range w.report().Problems {
		if kind, _ := problem.KindOf(p.Id); kind == problem.StoppedWriter {
			t.Errorf("got %v", p)
		}
	}
}

func TestOnlyTheSameServiceUnderComposeIsCritical(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startProject()
	expect := func(service string, want skep.Problem_Severity, tasks ...*skep.TaskContainer) {
		t.Helper()
		report := &skep.VolumeReport{
			Volumes: []*skep.ReportedVolume{{Name: "data", Outsiders: []*skep.OutsideContainer{{Name: "old", ComposeProject: "shop", Writes: true}}}},
			ComposeContainers: []*skep.ComposeContainer{
				{Name: "old", Project: "shop", Service: service, Mounts: []*skep.WritableMount{{Source: "data"}}},
			},
			Containers: tasks,
		}
		w.Do(t, func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
		got := slices.DeleteFunc(w.report().Problems, func(p *skep.Problem) bool { return !strings.Contains(p.What, "container old") })
		if len(got) != 1 || got[0].Severity != want {
			t.Errorf("got %v, want one problem that is %v", got, want)
		}
	}
	running := &skep.TaskContainer{TaskId: "t1", State: skep.TaskContainer_RUNNING}
	expect("db", skep.Problem_CRITICAL, running)
	expect("backup", skep.Problem_WARNING, running)
	expect("db", skep.Problem_WARNING) // the report is older than the task

	w.run("task t1 FAILED")
	w.volumes(&skep.ReportedVolume{Name: "data"})
	w.run("wait 1s")
	expect("db", skep.Problem_CRITICAL)
}
