package deployserver

import (
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/plan"
	"skep/model"
	"skep/store"
)

// A restart that has failed leaves the update paused. A rollback would then take back the last deploy, which was good.
func TestRefusedRestartSaysHowToResumeThePausedUpdate(t *testing.T) {
	t.Parallel()
	swarm := store.NewLocal(store.Config{})
	web := &api.Service{
		Id:           "web",
		Spec:         &api.ServiceSpec{Annotations: &api.Annotations{Name: "shop_web", Labels: map[string]string{model.StackLabel: "shop"}}},
		UpdateStatus: &api.UpdateStatus{State: api.UpdateStatus_PAUSED},
	}
	if err := swarm.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(web) }); err != nil {
		t.Fatal(err)
	}
	l := &Leader{planner: &plan.Planner{Store: swarm, Now: time.Now}}

	_, _, err := l.planOperation(t.Context(), &skep.OperateStackRequest{Stack: "shop", Operation: skep.StackDeploy_RESTART})
	if model.KindOf(err) != model.Precondition {
		t.Fatalf("got %v, want a refusal", err)
	}
	for _, command := range []string{"'swarmctl service resume shop_web'", "'swarmctl stack rollback shop'"} {
		if !strings.Contains(err.Error(), command) {
			t.Errorf("%q lacks %s", err, command)
		}
	}
}
