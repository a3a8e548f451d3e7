package healthreport_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/manager/orchestrator"
	"skep/store"
	"skep/store/collection"
)

// recordHostPorts does what a round of the site checks does for the service edge.
func (w *world) recordHostPorts() {
	w.Do(w.t, func(tx *store.Tx) error {
		s := tx.Snapshot
		history := site.Services(s)[0].PortHistory(s, site.Stored(s)["edge"].GetHostPorts(), w.Cluster.Now())
		return collection.SiteFindings().Put(tx, &skep.SiteFindings{Services: map[string]*skep.ServiceFindings{"edge": {HostPorts: history}}})
	})
}

func (w *world) moveHostPort() {
	w.run("service edge port=80; task t1 RUNNING")
	w.recordHostPorts()
	w.run("node a availability=drain; task t1 SHUTDOWN; task t2 RUNNING")
	w.recordHostPorts()
}

func TestMovedHostPortIsNamedWithBothAddresses(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	want := func(texts ...string) {
		t.Helper()
		if len(texts) != 1 || !strings.Contains(texts[0], "host port 80 from a (10.0.1.1) to b (10.0.1.2)") {
			t.Errorf("got %q", texts)
		}
	}
	w.run("service edge port=80; task t1 RUNNING")
	w.recordHostPorts()
	edge, _ := w.Store.Read().Services.Get("edge")
	a, _ := w.Store.Read().Nodes.Get("a")
	want(site.DrainWarnings(w.Store.Read(), edge, a)...)

	w.run("node a availability=drain; task t1 SHUTDOWN; task t2 RUNNING")
	stopped, _ := w.Store.Read().Tasks.Get("t1")
	want(orchestrator.NewMoveReporter(w.Store.Read(), now()).On(stopped).Warnings...)

	w.run("remove node a")
	restore := &skep.VolumeRestore{From: &skep.MoveEndpoint{NodeId: "a"}, To: &skep.MoveEndpoint{NodeId: "b"}, Services: []string{"edge"}}
	want(site.TransferWarnings(w.Store.Read(), restore)...)
	want(w.report().Headline)

	w.run("node b addr=10.0.1.1")
	if got := site.TransferWarnings(w.Store.Read(), restore); got != nil {
		t.Errorf("got %q for a machine that has taken over the address", got)
	}
}

func TestLostNodeAdvisesTheRestoreBeforeItsRemoval(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startDatabase()
	w.editSpec("db", func(spec *api.ServiceSpec) { spec.Annotations.Labels = map[string]string{"skep.local-data": "hold"} })
	w.run("node a state=down; node ad state=down")
	want := func(step string) {
		t.Helper()
		if got := fmt.Sprint(w.report().Problems); !strings.Contains(got, "permanently lost, "+step+", and run 'swarmctl node rm a'") {
			t.Errorf("got %s, want %q", got, step)
		}
	}
	want("see 'swarmctl service explain db', whose data has no backup")
	w.backups(&skep.BackupPlan{})
	w.saved("")
	w.Wait(3 * time.Hour)
	want("restore its data from 3 hours ago on another node with 'swarmctl volume restore --all'")
}
