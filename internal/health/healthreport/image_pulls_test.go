package healthreport_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// startShipped runs web on a, with a shipped image.
func (w *world) startShipped() {
	w.pair("ad", "a", pair.Record{})
	w.images(pair.Images{Served: true})
	w.run("service web image=" + state.ImageHost + "/web@sha256:1; task t1 RUNNING")
}

// images records which shipped images a can start.
func (w *world) images(images pair.Images) {
	w.editNode("a", func(n *api.Node) { n.Spec = pair.WithRecord(n, pair.Record{Swarmd: "ad", Images: images}).Spec })
}

// pullAdvice returns the next step of the problem with pulls, or "" if there is no such problem.
func (w *world) pullAdvice() string {
	for _, p := range w.report().Problems {
		if strings.HasPrefix(p.Id, "image-not-pulled") {
			return p.Next
		}
	}
	return ""
}

func TestImageFaultIsNoProblemWhereNothingNeedsTheNodeToPull(t *testing.T) {
	t.Parallel()
	fault := pair.Images{Problem: "its Docker needs a certificate"}
	for name, change := range map[string]func(*world){
		"no shipped image":       script("service web image=nginx"),
		"a drained node":         script("node a availability=drain"),
		"constrained to another": script("service web constraint=node.id==b"),
		"swarmd has just begun":  func(w *world) { w.images(pair.Images{Problem: pair.SwarmdDown}) },
	} {
		w := newWorld(t)
		w.startShipped()
		if w.images(fault); w.pullAdvice() == "" {
			t.Fatal("the fault is not reported")
		}
		if change(w); w.pullAdvice() != "" {
			t.Errorf("%s: the fault is reported", name)
		}
	}
}

func TestOlderSwarmdWhoseEngineInsistsOnTLSNeedsTheUpgrade(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startShipped()
	runs := func(version string) {
		w.editNode("ad", func(n *api.Node) { n.Description.Engine.EngineVersion = version })
	}
	if runs("0.13.0+1a2b3c4"); w.pullAdvice() != "" {
		t.Error("an older swarmd is reported although no pull has failed")
	}
	w.Do(t, func(tx *store.Tx) error {
		task, _ := tx.Tasks.Get("t1")
		task = proto.CloneOf(task)
		task.Status = &api.TaskStatus{State: api.TaskState_REJECTED, Err: "http: server gave HTTP response to HTTPS client"}
		return tx.Update(task)
	})
	if got := w.pullAdvice(); !strings.Contains(got, "swarmctl cluster upgrade") {
		t.Errorf("got the advice %q, want the upgrade", got)
	}
	if runs("0.14.0+1a2b3c4"); w.pullAdvice() != "" {
		t.Error("the problem outlasts the upgrade")
	}
}
