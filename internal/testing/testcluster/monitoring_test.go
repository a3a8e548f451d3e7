package testcluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/testing/testcluster"
)

func TestMetricsAndLogsFollowManagerFailures(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		c.Workers(1)
		registries := map[string]*prometheus.Registry{}
		restart := func(name string) {
			registries[name] = prometheus.NewRegistry()
			c.Machine(name).Config.Metrics = registries[name]
			c.Restart(name)
		}
		for _, name := range c.Names() {
			c.Kill(name)
			restart(name)
			c.AwaitConverged(time.Minute)
		}
		// want waits for the sum of a metric over the running nodes.
		want := func(value float64, name string, labels ...string) {
			c.T().Helper()
			c.Await(name, time.Minute, func() error {
				var sum float64
				for _, machine := range running(c) {
					sum += metric(c.T(), registries[machine], name, labels...)
				}
				if sum != value {
					return fmt.Errorf("got %v, want %v", sum, value)
				}
				return nil
			})
		}
		c.Deploy("web", 2)
		want(2, "skep_service_running_tasks", "service=web")
		want(3, "skep_manager_reachable_voters")
		want(4, "skep_node_ready")

		first := c.AwaitLeader()
		c.Kill(first)
		second := c.AwaitAnotherLeader(first, 5*time.Second)
		want(2, "skep_manager_reachable_voters")
		want(3, "skep_manager_voters")
		want(1, "skep_manager_reachable", "manager="+second)
		want(2, "skep_service_running_tasks", "service=web")
		for _, text := range []string{`"lost the connection to a manager; reconnecting" node=` + first, `"raft leader changed" node=` + second} {
			if !c.Machine(second).Logged(text) {
				c.T().Errorf("%s did not log %s", second, text)
			}
		}

		// Without a quorum, the former leader exports no stale figures.
		third := c.Others(first, second)[0]
		c.Kill(third)
		want(0, "skep_manager_has_leader")
		want(0, "skep_node_ready")
		want(0, "skep_service_running_tasks")
		c.Wait(2 * time.Minute)
		if !c.Machine("w1").Logged("suppressed=") {
			c.T().Error("w1 did not throttle its warnings")
		}
		restart(first)
		restart(third)
		want(4, "skep_node_ready")
	})
}

// The reader's manager is the leader that fails. The reader resumes on another manager.
func TestEventsAreCompleteAcrossLeaderChange(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		c.Workers(2)
		ctx, cancel := context.WithCancel(c.T().Context())
		defer cancel()
		// open returns a function that reads the events until the stream ends.
		open := func(name string, request *skep.EventsRequest) func() ([]string, uint64) {
			stream, err := skep.NewEventsClient(c.Machine(name).Socket()).Stream(ctx, request)
			if err != nil {
				c.T().Fatal(err)
			}
			var events []string
			var index uint64
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				for r, err := stream.Recv(); err == nil; r, err = stream.Recv() {
					index = r.GetIndex()
					for _, e := range r.GetEvents() {
						events = append(events, fmt.Sprintf("%v %s %s %s (%s)", e.Type, e.ServiceName, e.NodeName, e.State, e.Cause))
					}
				}
			}()
			return func() ([]string, uint64) { <-ended; return events, index }
		}
		c.Wait(time.Second)
		since, leader := timestamppb.Now(), c.AwaitLeader()
		followers := c.Others(leader)
		onLeader, onFollower := open(leader, &skep.EventsRequest{}), open(followers[0], &skep.EventsRequest{})
		c.Wait(time.Second)
		c.Deploy("web", 2)
		c.Kill(leader)
		c.Machine("w1").CutPower()
		awaitRunning(c, "w2", 2)
		c.Wait(time.Minute)

		resumed, index := onLeader()
		rest, _ := open(followers[1], &skep.EventsRequest{After: index, NoFollow: true})()
		resumed = append(resumed, rest...)
		replayed, _ := open(followers[1], &skep.EventsRequest{Since: since, NoFollow: true})()
		cancel()
		live, _ := onFollower()
		if !slices.Equal(live, resumed) || !slices.Equal(live, replayed) {
			c.T().Errorf("the streams differ:\nlive %q\nresumed %q\nreplayed %q", live, resumed, replayed)
		}
		for _, want := range []string{"TASK web w1 running ()", "NODE  w1 down (heartbeat failure)", "TASK web w1 stopping (node w1 is down)"} {
			if !slices.Contains(live, want) {
				c.T().Errorf("no event %q in %q", want, live)
			}
		}
	})
}
