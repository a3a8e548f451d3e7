package fit

import (
	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// LacksOnlyImage reports whether n would suit spec but for its shipped image, which n cannot pull or which was
// not built for its platform. Such a node gets no new task, but it keeps the one that it has.
func LacksOnlyImage(n *api.Node, spec *api.TaskSpec) bool {
	if !state.UsesShippedImage(spec) || model.Suits(n, spec) {
		return false
	}
	container := model.Shallow(spec.GetContainer())
	container.Image = ""
	return model.Suits(n, &api.TaskSpec{
		Runtime:   &api.TaskSpec_Container{Container: container},
		Placement: &api.Placement{Constraints: spec.GetPlacement().GetConstraints()},
	})
}
