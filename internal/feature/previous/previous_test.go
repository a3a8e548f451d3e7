package previous

import (
	"testing"

	"skep/api/skep"
)

func TestPlanEchoesOnlyWhatTheRequestHas(t *testing.T) {
	t.Parallel()
	plan := &skep.StackPlan{}
	EchoPlan(plan, &skep.StackOptions{}, []*skep.StackService{{}})
	if !plan.LossesChecked || plan.LoopbackDecided || plan.NodeDecided {
		t.Errorf("a plain request: got %v, want only losses_checked", plan)
	}
	EchoPlan(plan, &skep.StackOptions{NodeId: "m1"}, []*skep.StackService{{}, {LoopbackPorts: "8080:80"}})
	if !plan.LossesChecked || !plan.LoopbackDecided || !plan.NodeDecided {
		t.Errorf("with a node and a loopback port: got %v, want all three fields", plan)
	}
}
