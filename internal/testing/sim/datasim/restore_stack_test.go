package datasim

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// stackScene runs a test in which the restore of a stack with db on a and web on b has just been started.
func stackScene(t *testing.T, name string, run func(scene)) {
	moveScene(t, name, "local-data=hold", func(s scene) {
		s.deploy("web", "local=files local-data=hold")
		s.expectOn("web", s.b)
		for svc := range s.Store.Read().Services.All() {
			svc = proto.CloneOf(svc)
			svc.Spec.Annotations.Labels[model.StackLabel] = "shop"
			s.must(s.Store.Update(s.t.Context(), func(tx *store.Tx) error { return tx.Update(svc) }))
		}
		s.restorer.saveAll()
		s.mustRestore(&skep.PlanVolumeRestoresRequest{Stack: "shop"})
		run(s)
	})
}

func TestRestoresOfAStackWaitForEachOther(t *testing.T) {
	t.Parallel()
	onA := func(s scene) *skep.VolumeRestore { return collection.VolumeRestores().All(s.Store.Read())[0] }
	loseBInExchange := func(s scene) {
		s.advanceRestoreTo(skep.VolumeRestore_EXCHANGING)
		s.power(s.b, false)
		s.quiesce()
		if r := onA(s); r.Phase != skep.VolumeRestore_PINNING {
			s.t.Fatalf("db does not wait for the other data: %v", r)
		}
	}
	stackScene(t, "one cannot fetch", func(s scene) {
		s.b.full = true
		s.awaitRestores()
		if r := onA(s); r.Restored || !strings.Contains(r.Failure, "other data") {
			s.t.Errorf("the other one ends as %v", r)
		}
		for task := range s.Store.Read().Tasks.All() {
			if !model.Wanted(task.DesiredState) {
				s.t.Errorf("task %s was stopped", task.Id)
			}
		}
	})
	stackScene(t, "a node reboots in its exchange", func(s scene) {
		loseBInExchange(s)
		s.power(s.b, true)
		s.awaitRestores()
		s.expectOn("db", s.a)
		s.expectOn("web", s.b)
		if !onA(s).Restored || !s.lastRestore().Restored {
			s.t.Errorf("they end as %v and %v", onA(s), s.lastRestore())
		}
	})
	stackScene(t, "that exchange is cancelled", func(s scene) {
		loseBInExchange(s)
		s.must(s.restorer.cancel("files"))
		s.expectOn("db", s.a)
		listed, err := s.restorer.server.ListVolumeRestores(s.t.Context(), nil)
		if err != nil || !strings.Contains(listed.String(), "has data from different times") {
			s.t.Errorf("got %v, %v", listed, err)
		}
	})
}
