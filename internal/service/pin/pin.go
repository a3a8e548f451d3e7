package pin

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// To returns the constraint for a node.
func To(nodeID string) string { return "node.id==" + nodeID }

// Parse returns the ID of the node that a constraint requires, in any spelling, or "".
func Parse(constraint string) string {
	key, value, _ := strings.Cut(strings.ToLower(constraint), "==")
	if strings.TrimSpace(key) != "node.id" {
		return ""
	}
	return strings.TrimSpace(value)
}

// First returns the first of some constraints that is a pin, or "".
func First(constraints []string) string {
	for _, constraint := range constraints {
		if Parse(constraint) != "" {
			return constraint
		}
	}
	return ""
}

// Node returns the ID of the node to which a task is pinned, or "".
func Node(task *api.TaskSpec) string { return Parse(First(task.GetPlacement().GetConstraints())) }

// Add pins a task.
func Add(task *api.TaskSpec, nodeID string) {
	task.Placement = cmp.Or(task.Placement, &api.Placement{})
	task.Placement.Constraints = append(task.Placement.Constraints, To(nodeID))
}

// Moved returns a copy of task in which every pin to one node names another, or task itself if there is none.
func Moved(task *api.TaskSpec, from, to string) *api.TaskSpec {
	if from == "" || from == to {
		return task
	}
	for i, constraint := range task.GetPlacement().GetConstraints() {
		if Parse(constraint) == from {
			key := constraint[:strings.LastIndexAny(strings.TrimRight(constraint, " "), "= ")+1] // as the user spelled it
			task = proto.CloneOf(task)
			task.Placement.Constraints[i] = key + to
		}
	}
	return task
}
