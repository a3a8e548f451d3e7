package healthreport_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/problem"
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

// missChange stops the swarmd of node a, whose firewall has the given list.
func missChange(w *world, admitted ...string) {
	turnOnFirewall(w)
	reported(&skep.HostNetwork{Admitted: admitted})(w)
	w.editNode("ad", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
}

func TestNoPromotionIsAdvisedThatNATForbids(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ behindNAT, want string }{
		"one network": {"", "promote a worker"},
		"the worker":  {"ad", "run three managers: add a machine"},
		"the manager": {"m1", "first connect the machines with a VPN"},
	} {
		w := newWorld(t)
		w.managers(1)
		w.run("remove node b; remove node m2; remove node m3")
		w.pair("ad", "a", pair.Record{})
		w.editNode("m1", func(n *api.Node) { n.Role, n.Spec.DesiredRole = api.NodeRole_MANAGER, api.NodeRole_MANAGER })
		for _, id := range []string{"m1", "ad"} {
			report := &skep.HostNetwork{NodeId: id, Wireguard: &skep.WireGuardReport{}}
			if id == c.behindNAT {
				report.Wireguard.LocalAddr = "172.31.5.4"
			}
			w.Do(t, func(tx *store.Tx) error { return collection.HostNetworks().Put(tx, report) })
		}
		if got := w.problemText(problem.OneManager.ID("")); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOutdatedFirewallIsOnlyANoteWhileItsMachineIsDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	want := func(severity skep.Problem_Severity) {
		t.Helper()
		for _, p := range w.report().Problems {
			if p.Id == problem.FirewallOutdated.ID("a") && p.Severity == severity && strings.Contains(p.Why, "traffic from 10.0.1.1") {
				return
			}
		}
		t.Errorf("got %v, want a %v", w.report().Problems, severity)
	}
	missChange(w, "10.0.1.9")
	want(skep.Problem_WARNING)
	w.editNode("a", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
	want(skep.Problem_NOTE)
}

func TestOverlapThatTheAllocatorCannotAvoidNeedsASubnet(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	routed("10.0.0.0/8")(w)
	if problems := w.report().Problems; len(problems) != 1 || !strings.Contains(problems[0].Next, "with a subnet outside 10.0.0.0/8") {
		t.Errorf("got %v", problems)
	}
}
