package health_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

func TestOnlyTheSameServiceUnderComposeIsCritical(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.run("service shop_db local=data; task t1 RUNNING")
	svc, _ := w.Store.Read().Services.Named("shop_db")
	svc = proto.CloneOf(svc)
	svc.Spec.Annotations.Labels = map[string]string{model.StackLabel: "shop"}
	w.Do(t, func(tx *store.Tx) error { return tx.Update(svc) })
	w.pair("ad", "a", pair.Record{})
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
