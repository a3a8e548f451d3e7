package manager

import (
	"testing"

	"github.com/moby/swarmkit/v2/api"
)

// label gives a node a label.
func (m *swarmd) label(t *testing.T, id, key, value string) {
	t.Helper()
	n := m.node(t, id)
	n.Spec.Annotations.Labels = map[string]string{key: value}
	must(m.UpdateNode(m.ctx, &api.UpdateNodeRequest{NodeID: id, NodeVersion: &n.Meta.Version, Spec: &n.Spec}))(t)
}

func TestPlacementConstraints(t *testing.T) {
	t.Parallel()
	m := start(t)
	one, two := m.worker(t, "one"), m.worker(t, "two")
	m.label(t, one.id, "zone", "a")
	spec := service("web", 4)
	spec.Task.Placement = &api.Placement{Constraints: []string{"node.labels.zone==a", "node.role!=manager", "node.platform.os==linux"}}
	web := m.create(t, spec)
	allOn := func(id string) func() bool {
		return func() bool {
			tasks := m.running(t, web.ID)
			for _, task := range tasks {
				if task.NodeID != id {
					return false
				}
			}
			return len(tasks) == 4
		}
	}
	m.until(t, "all four run on the node with the label", allOn(one.id))
	m.label(t, two.id, "zone", "a")
	m.label(t, one.id, "zone", "b")
	m.until(t, "all four have followed the label", allOn(two.id))
	one.undisturbed(t)
	two.undisturbed(t)
}
