package keptfiles

import (
	"slices"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// moveToB stores a move that has copied the files of the task "old" from a to b. The replica has run on b before.
func (s *swarm) moveToB() *skep.ContainerFiles {
	s.add("earlier", onB, stopped(state.StopVolumeMoved))
	s.add("old", stopped(state.StopVolumeMoved))
	moved := &skep.ContainerFiles{Service: "web", Slot: 1, TaskId: "old"}
	m := &skep.VolumeMove{Id: "m", To: &skep.MoveEndpoint{NodeId: "b"}, Moved: true, Staged: true, ContainerFiles: []*skep.ContainerFiles{moved}}
	s.write(func(tx *store.Tx) error { return collection.VolumeMoves().Put(tx, m) })
	return moved
}

func onB(t *api.Task) { t.NodeId = "b" }

func TestTheFirstTaskAfterAMoveGetsItsFiles(t *testing.T) {
	t.Parallel()
	deployed := func(t *api.Task) { t.Spec.GetContainer().Image = "web:2" }
	for name, c := range map[string]struct {
		// between is an earlier task on b, if there is one.
		between  []change
		delivery Delivery
		moveID   string
		sources  []string
	}{
		"the first task":                {nil, Pending, "m", nil},
		"one was stopped as it waited":  {[]change{files(state.FilesAwaited), stopped(state.StopStackStopped)}, Pending, "m", []string{"between"}},
		"one got them, and has crashed": {[]change{files(state.FilesReceived), crashed}, Settled, "", []string{"between"}},
		"one has run without them":      {[]change{files(state.FilesLeftBehind), crashed}, Missed, "", []string{"between"}},
		"an earlier leader started one": {[]change{crashed}, Missed, "", []string{"between"}},
	} {
		s := newSwarm(t)
		moved := s.moveToB()
		if c.between != nil {
			s.add("between", append(c.between, onB)...)
		}
		s.add("new", onB, prepared, files(state.FilesAwaited))
		if got, _ := DeliveryOf(s.store.Read(), moved); got != c.delivery {
			t.Errorf("%s: got the delivery %v, want %v", name, got, c.delivery)
		}
		if h, _ := handOverFor(s.store.Read(), s.task("new")); h == nil || h.MoveId != c.moveID || !slices.Equal(h.SourceTaskIds, c.sources) {
			t.Errorf("%s: got %v", name, h)
		}
	}

	s := newSwarm(t)
	moved := s.moveToB()
	s.add("new", onB, deployed)
	h, _ := handOverFor(s.store.Read(), s.task("new"))
	if delivery, _ := DeliveryOf(s.store.Read(), moved); h != nil || delivery != Settled {
		t.Errorf("a new version gets %v, and the delivery is %v", h, delivery)
	}
}
