package insight

import (
	"strings"
	"testing"

	"skep/api"
)

func TestRollbackIsAdvisedOnlyIfTheSpecChanged(t *testing.T) {
	t.Parallel()
	spec := func(image string, forced uint64) *api.ServiceSpec {
		container := &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}
		return &api.ServiceSpec{Task: &api.TaskSpec{Runtime: container, ForceUpdate: forced}}
	}
	for name, test := range map[string]struct {
		previous *api.ServiceSpec
		advised  bool
	}{"no previous spec": {nil, false}, "restart": {spec("web:2", 0), false}, "new image": {spec("web:1", 0), true}} {
		advice := pausedUpdateAdvice(&api.Service{Spec: spec("web:2", 1), PreviousSpec: test.previous})
		if strings.Contains(advice, "rollback") != test.advised || !strings.Contains(advice, "resume") {
			t.Errorf("%s: got %q", name, advice)
		}
	}
}
