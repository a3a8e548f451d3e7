package hostsettingsnode

import (
	"slices"
	"testing"

	"skep/api/skep"
)

func TestTurns(t *testing.T) {
	t.Parallel()
	var ts turns
	recreationOf := func(id string) *turn { return &turn{taskID: id, ended: make(chan struct{})} }
	slow, other := recreationOf("slow"), recreationOf("other")
	if ts.tryToBegin(slow) != nil || ts.tryToBegin(other) != nil {
		t.Fatal("the steps of two tasks wait for each other")
	}
	start := &skep.NodeHostRequest{Step: &skep.NodeHostRequest_Start{Start: &skep.ClientStart{Name: "app.1.slow"}}}
	if ts.tryToBegin(recreationOf(taskOf(start))) != slow {
		t.Error("two steps of one task run at once")
	}

	cleanup := &turn{cleanup: &skep.HostCleanup{Live: []string{"other", "listed"}}, ended: make(chan struct{})}
	if ts.tryToBegin(cleanup) != nil || !slices.Equal(cleanup.busy, []string{"slow"}) {
		t.Errorf("the clean-up waits, or spares %v", cleanup.busy)
	}
	if ts.tryToBegin(recreationOf("listed")) != nil {
		t.Error("a live task waits for the clean-up")
	}
	if ts.tryToBegin(recreationOf("newer")) != cleanup || ts.tryToBegin(&turn{cleanup: &skep.HostCleanup{}}) != cleanup {
		t.Error("a newer task or a second clean-up does not wait for the clean-up")
	}
	ts.end(cleanup)
	if ts.tryToBegin(recreationOf("newer")) != nil {
		t.Error("a task waits for a clean-up that has ended")
	}
}
