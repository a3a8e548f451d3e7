package health_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// reported pairs node a, and stores the report of its swarmd.
func reported(report *skep.HostNetwork) func(*world) {
	return func(w *world) {
		w.run("node a network=overlay")
		w.pair("ad", "a", pair.Record{})
		report := proto.CloneOf(report)
		report.NodeId, report.EngineNodeIds, report.Addresses = "ad", []string{"a"}, []string{"10.0.1.1"}
		w.Do(w.t, func(tx *store.Tx) error { return collection.HostNetworks().Put(tx, report) })
	}
}

func routed(routes ...string) func(*world) {
	return func(w *world) {
		if _, exists := w.Store.Read().Networks.Get("back"); !exists {
			w.run("network back subnet=10.0.1.0/24")
		}
		reported(&skep.HostNetwork{Routes: routes})(w)
	}
}

func turnOnFirewall(w *world) {
	w.run("node a network=overlay")
	spec := &api.ClusterSpec{Annotations: &api.Annotations{Name: model.ClusterName, Labels: map[string]string{state.FirewallLabel: "true"}}}
	w.Do(w.t, func(tx *store.Tx) error {
		old, exists := tx.Clusters.Named(model.ClusterName)
		if !exists {
			return tx.Create(&api.Cluster{Id: "c", Spec: spec})
		}
		cluster := proto.CloneOf(old)
		cluster.Spec = spec
		return tx.Update(cluster)
	})
}

func TestOverlapThatTheAllocatorCannotAvoidNeedsASubnet(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	routed("10.0.0.0/8")(w)
	if problems := w.report().Problems; len(problems) != 1 || !strings.Contains(problems[0].Next, "with a subnet outside 10.0.0.0/8") {
		t.Errorf("got %v", problems)
	}
}
