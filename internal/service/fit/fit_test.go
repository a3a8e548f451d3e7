package fit_test

import (
	"testing"

	"skep/api"
	"skep/internal/service/fit"
	"skep/model"
)

func TestPairSharesAllButGenericResources(t *testing.T) {
	t.Parallel()
	gpu := []*api.GenericResource{model.DiscreteResource("gpu", 1)}
	task := &api.Task{
		Spec: &api.TaskSpec{Resources: &api.ResourceRequirements{
			Reservations: &api.Resources{NanoCpus: 3, MemoryBytes: 1},
		}},
		Endpoint: &api.Endpoint{Ports: []*api.PortConfig{
			{PublishMode: api.PortConfig_HOST, PublishedPort: 80},
			{PublishMode: api.PortConfig_INGRESS, PublishedPort: 81},
		}},
		AssignedGenericResources: gpu,
	}
	room := fit.Room{Partner: &fit.Room{}}
	room.SetCapacity(&api.Node{Description: &api.NodeDescription{
		Resources: &api.Resources{NanoCpus: 2, MemoryBytes: 4, Generic: gpu},
	}})
	cases := map[string]struct {
		needs  fit.Needs
		beside bool // it fits while the partner holds the task
	}{
		"overbooked CPU":       {fit.Needs{CPU: 1}, false},
		"the remaining memory": {fit.Needs{Memory: 3}, true},
		"all memory":           {fit.Needs{Memory: 4}, false},
		"a generic resource":   {fit.Needs{Generic: gpu}, true},
		"the host port":        {fit.Needs{Ports: []fit.Port{{Number: 80}}}, false},
		"another protocol":     {fit.Needs{Ports: []fit.Port{{Number: 80, Protocol: api.PortConfig_UDP}}}, true},
		"the ingress port":     {fit.Needs{Ports: []fit.Port{{Number: 81}}}, true},
	}
	for name, c := range cases {
		fits := func() bool { return room.HasResources(&c.needs) && room.HasPorts(&c.needs) }
		room.Partner.Occupy(task)
		if got := fits(); got != c.beside {
			t.Errorf("%s: fits beside the task: %t, want %t", name, got, c.beside)
		}
		room.Partner.Release(task)
		if !fits() {
			t.Errorf("%s: does not fit the empty machine", name)
		}
	}
}
