package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	"skep/api"
	"skep/manager/scheduler"
	"skep/store"
	"skep/store/loop"
)

// Explaining pending tasks scales with services and nodes and blocks writers, so it must be split
// across steps.
func TestWhyManyServicesWaitIsFoundOutInSeveralSteps(t *testing.T) {
	t.Parallel()
	const nodes, services, most = 2000, 100, 32
	s := store.NewLocal(store.Config{})
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		for i := range nodes {
			if err := tx.Create(&api.Node{Id: fmt.Sprintf("n%d", i), Status: &api.NodeStatus{State: api.NodeStatus_READY}}); err != nil {
				return err
			}
		}
		for i := range services {
			needs := &api.Resources{NanoCpus: int64(i+1) * 1e9}
			if err := tx.Create(&api.Task{
				Id: fmt.Sprintf("t%d", i), ServiceId: fmt.Sprintf("s%d", i), Slot: 1, SpecVersion: &api.Version{Index: 1}, DesiredState: api.TaskState_RUNNING,
				Status: &api.TaskStatus{State: api.TaskState_PENDING}, Spec: &api.TaskSpec{Resources: &api.ResourceRequirements{Reservations: needs}},
			}); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	r := loop.NewRunner(loop.Config{Store: s, Loops: []loop.Any{scheduler.Loop()}})
	defer r.Close()
	now := time.Unix(1000, 0)
	settle := func(why string) {
		t.Helper()
		said := 0
		for {
			next, busy, err := r.Step(now)
			if err != nil {
				t.Fatal(err)
			}
			before := said
			said = 0
			for task := range s.Read().Tasks.All() {
				if task.GetStatus().GetErr() == why {
					said++
				}
			}
			if said-before > most {
				t.Fatalf("one step asked %d nodes for %d services", nodes, said-before)
			}
			if busy {
				continue
			}
			if next.IsZero() {
				break
			}
			now = next
		}
		if said != services {
			t.Errorf("%d of %d tasks say: %s", said, services, why)
		}
	}
	settle("no suitable node (insufficient resources on 2000 nodes)")
	pause := func(node string) {
		t.Helper()
		if _, err := store.Edit(t.Context(), s, node, nil, func(n *api.Node) error {
			n.Spec = &api.NodeSpec{Availability: api.NodeSpec_PAUSE}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	pause("n7")
	settle("no suitable node (insufficient resources on 2000 nodes; 1 node not available for new tasks)")

	// Changes made during a review are not lost.
	pause("n8")
	now = now.Add(time.Hour)
	if _, busy, err := r.Step(now); err != nil || !busy {
		t.Fatalf("it was found out in one step, error %v", err)
	}
	pause("n9")
	settle("no suitable node (insufficient resources on 2000 nodes; 3 nodes not available for new tasks)")
}
