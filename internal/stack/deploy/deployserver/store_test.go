package deployserver

import (
	"fmt"
	"slices"
	"testing"

	"skep/api/skep"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

func mustUpdate(t *testing.T, s *store.Store, update func(*store.Tx) error) {
	t.Helper()
	if err := s.Update(t.Context(), update); err != nil {
		t.Fatal(err)
	}
}

func TestSweepKeepsWhatRunningDeploysNeed(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	deploys := []*skep.StackDeploy{
		{Stack: "app", Id: "running", Phase: skep.StackDeploy_WRITING, Inherited: []string{"inherited"}},
		{Stack: "other", Id: "only", Phase: skep.StackDeploy_ENDED},
	}
	for i := range keptDeploys + 1 {
		deploys = append(deploys, &skep.StackDeploy{Stack: "app", Id: fmt.Sprint(i), Phase: skep.StackDeploy_ENDED})
	}
	for _, d := range deploys {
		mustUpdate(t, s, func(tx *store.Tx) error { return collection.Deploys().Put(tx, d) })
	}
	for service, deployID := range map[string]string{"own": "running", "inherited": "1", "finished": "1"} {
		point := &skep.ReturnPoint{Stack: "app", Service: service, DeployId: deployID}
		mustUpdate(t, s, func(tx *store.Tx) error { return collection.ReturnPoints().Put(tx, point) })
	}

	want := []string{state.DeployID("app", "0"), state.ReturnPointID("app", "finished")}
	if got := unneeded(s.Read()); !slices.Equal(got, want) {
		t.Errorf("got %v, want the oldest ended deploy and the point of a finished one: %v", got, want)
	}
}

func TestRestoreCancelsARunningDeploy(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	running := &skep.StackDeploy{Stack: "app", Id: "running", Phase: skep.StackDeploy_WRITING}
	mustUpdate(t, s, func(tx *store.Tx) error { return collection.Deploys().Put(tx, running) })

	if err := CloseDeploys(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	if d := lookup.DeploysOf(s.Read(), "app")[0]; d.Phase != skep.StackDeploy_ENDED || d.Outcome != skep.StackDeploy_CANCELLED {
		t.Errorf("got %v, want a deploy that has ended as cancelled", d)
	}
}
