package model_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

func TestARestartStopsFirstUnlessTheFilesNameAnOrder(t *testing.T) {
	t.Parallel()
	force := func(spec *api.ServiceSpec) { spec.Task.ForceUpdate++ }
	for name, c := range map[string]struct {
		order  state.DefaultOrder
		change func(*api.ServiceSpec)
		want   api.UpdateConfig_UpdateOrder
	}{
		"a restart":               {state.OrderAutomatic, model.Restart, api.UpdateConfig_STOP_FIRST},
		"a restart with an order": {"", model.Restart, api.UpdateConfig_START_FIRST},
		"a forced update":         {state.OrderAutomatic, force, api.UpdateConfig_START_FIRST},
	} {
		svc := parse(&api.Service{}, `spec { task { container { image: "web" } } update { order: START_FIRST } }`)
		svc.Spec.Annotations = &api.Annotations{Labels: map[string]string{state.ComposeLabel: "true", state.DefaultOrderLabel: string(c.order)}}
		spec := proto.CloneOf(svc.Spec)
		c.change(spec)
		if got := model.UpdateRules(model.Updated(svc, spec, false, time.Time{})).GetOrder(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
