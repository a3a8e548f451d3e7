package state

import (
	"maps"
	"testing"

	"skep/api"
)

func TestStagedTaskAndItsStoredExpiredMove(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*api.Task){
		"stopped":   func(old *api.Task) { SetStopped(old, Stop{}) },
		"abandoned": func(old *api.Task) { SetOutgoing(old, false) },
	} {
		old, next := &api.Task{Id: "old"}, &api.Task{}
		Stage(old, next)
		want := map[string]string{"skep.outgoing": "stop-first"}
		if !maps.Equal(old.Annotations.Labels, want) || !Outgoing(old) || !StopsFirst(old) {
			t.Errorf("the old task is %v", old)
		}
		if !maps.Equal(next.Annotations.Labels, map[string]string{"skep.staged-for": "old"}) || Replaces(next) != "old" {
			t.Errorf("the staged task is %v", next)
		}
		old.Annotations.Labels["skep.move"] = "1970-01-01T00:00:00Z staged" // as release 0.13.0 has stored it
		if Moving(old) {
			t.Errorf("the expired move counts: %v", old)
		}
		if end(old); label(old, MoveLabel) != "" {
			t.Errorf("%s: the task keeps its move: %v", name, old)
		}
	}
}
