package healthreport_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
)

func TestAdviceForAServiceThatWaitsForADrainedNode(t *testing.T) {
	t.Parallel()
	for status, want := range map[api.NodeStatus_State]string{
		api.NodeStatus_READY: "it needs node b, which is drained; end the drain with 'swarmctl node activate b'",
		api.NodeStatus_DOWN:  "it needs node b, which is down and drained; start it, and end the drain with 'swarmctl node activate b'",
	} {
		w := newWorld(t)
		w.editNode("b", func(n *api.Node) { n.Spec.Availability, n.Status.State = api.NodeSpec_DRAIN, status })
		w.run("service web constraint=node.hostname==b")
		problems := w.report().Problems
		if !slices.ContainsFunc(problems, func(p *skep.Problem) bool { return p.ServiceId == "web" && p.Next == want }) {
			t.Errorf("got %v, want the advice %q", problems, want)
		}
	}
}

func TestAnotherPlatformIsAdvisedOnlyIfTheServiceWouldLeave(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]bool{"": true, "gateway": false, "local=data local-data=hold": false} {
		w := newWorld(t)
		w.run("node a platform=linux/amd64; node b platform=linux/arm64")
		for _, id := range []string{"a", "b"} {
			w.editNode(id, func(n *api.Node) {
				n.Spec = pair.WithRecord(n, pair.Record{Swarmd: id + "d", Images: pair.Images{Served: true}}).Spec
			})
		}
		w.run("service web compose=true stack=shop delay=0s platform=linux/amd64 image=" + state.ImageHost + "/shop/web " + options)
		w.run("task t1 RUNNING; node a availability=drain; task t1 SHUTDOWN; wait 5m")
		problems := w.report().Problems
		i := slices.IndexFunc(problems, func(p *skep.Problem) bool { return strings.HasPrefix(p.Next, "it needs node a") })
		if i < 0 || strings.Contains(problems[i].Next, "build.platforms") != want {
			t.Errorf("%q: got %v, want advice on the platform: %t", options, problems, want)
		}
	}
}
