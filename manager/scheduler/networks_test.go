package scheduler_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

// A task is assigned only to a node that supports its networks.
func TestNodesNeedTheDriversOfATasksNetworks(t *testing.T) {
	t.Parallel()
	const missing = "no suitable node (missing plugin on 1 node)"
	for i, test := range []struct {
		node    string
		drivers []string
		err     string // "" if the task is assigned
	}{
		{"node n network=overlay network=bridge", []string{"overlay"}, ""},
		{"node n network=weave:latest", []string{"weave"}, ""},
		{"node n network=overlay", []string{"overlay", "weave"}, missing},
		{"node n network=bridge", []string{"overlay"}, missing},
		{"node n runtime=container", []string{"overlay"}, missing},       // no network drivers, like an agent without an engine
		{"node n", []string{"predefined host", "predefined bridge"}, ""}, // every node has these
		{"node n", []string{"bridge"}, missing},                          // a user-defined network
		{"node n", nil, ""},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			c := looptest.New(scheduler.Loop())
			c.Draw(t, test.node)
			attach(t, c, "t", container(), test.drivers)
			c.Settle(t)
			got := c.Tasks()[0]
			want := test.err == ""
			if (got.GetNodeId() == "n") != want || got.GetStatus().GetErr() != test.err {
				t.Errorf("%s, drivers %v: got node %q, error %q, want error %q", test.node, test.drivers, got.GetNodeId(), got.GetStatus().GetErr(), test.err)
			}
		})
	}
}

func TestAReportNamesTheDriverThatANodeLacks(t *testing.T) {
	t.Parallel()
	c := looptest.New(scheduler.Loop())
	c.Draw(t, "node n network=bridge")
	attach(t, c, "t", container(), []string{"overlay", "bridge"})
	r := scheduler.NewReporter(c.Store.Read()).On(c.Tasks()[0])
	if len(r.Misses) != 1 || !slices.Equal(r.Misses[0].Lacks, []string{"has no network plugin overlay"}) {
		t.Errorf("got %+v", r.Misses)
	}
}

// Tasks with the same spec are still distinguished by their network attachments.
func TestTasksOfOneSpecMayNeedDifferentDrivers(t *testing.T) {
	t.Parallel()
	c := looptest.New(scheduler.Loop())
	c.Draw(t, "node a network=overlay\nnode b network=weave")
	spec := container()
	for i, driver := range []string{"weave", "overlay", "weave", "predefined bridge"} {
		attach(t, c, fmt.Sprint("t", i), spec, []string{driver})
	}
	c.Settle(t)
	for i, want := range []string{"b", "a", "b", "a"} {
		if got := c.Tasks()[i]; got.GetNodeId() != want {
			t.Errorf("%s is on %q, want %q: %s", got.GetId(), got.GetNodeId(), want, got.GetStatus().GetErr())
		}
	}
}

func container() *api.TaskSpec {
	return &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web"}}}
}

// attach creates an allocated task with one network per driver.
func attach(t *testing.T, c *looptest.Cluster, id string, spec *api.TaskSpec, drivers []string) {
	t.Helper()
	task := &api.Task{Id: id, Spec: spec, Status: &api.TaskStatus{State: api.TaskState_PENDING, Timestamp: timestamppb.New(c.Now())}, DesiredState: api.TaskState_RUNNING}
	for _, name := range drivers {
		network := &api.Network{Id: name, DriverState: &api.Driver{Name: name}}
		if driver, ok := strings.CutPrefix(name, "predefined "); ok {
			network.DriverState.Name = driver
			network.Spec = &api.NetworkSpec{Annotations: &api.Annotations{Labels: map[string]string{model.PredefinedLabel: "true"}}}
		}
		task.Networks = append(task.Networks, &api.NetworkAttachment{Network: network})
	}
	c.Do(t, func(tx *store.Tx) error { return tx.Create(task) })
}
