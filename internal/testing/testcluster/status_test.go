package testcluster_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/api/skep"
	"skep/client"
	"skep/internal/testing/testcluster"
)

// monitoredManager starts a swarm with one manager. It returns that machine and a function that reads one
// of its metrics.
func monitoredManager(c *testcluster.Cluster) (*testcluster.Machine, func(name string, labels ...string) float64) {
	c.Managers(1)
	m, registry := c.Machine(c.AwaitLeader()), prometheus.NewRegistry()
	m.Kill()
	m.Config.Metrics = registry
	m.Restart()
	c.AwaitConverged(time.Minute)
	return m, func(name string, labels ...string) float64 { return metric(c.T(), registry, name, labels...) }
}

func TestCrashLoopIsFailedInEveryScrape(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		m, scrape := monitoredManager(c)
		var repaired atomic.Bool
		m.Script = func(*api.Task) fake.Script {
			if repaired.Load() {
				return fake.Script{}
			}
			return fake.Script{Run: 4 * time.Second, ExitCode: 1}
		}
		c.DeployOn("node.role==manager", "web", 1)
		c.Wait(40 * time.Second)
		running := 0.0
		for i := range 60 {
			c.Wait(time.Second)
			running += scrape("skep_service_running_tasks")
			if scrape("skep_service_state", "state=failed") != 1 {
				c.T().Fatalf("the service is not failed in scrape %d", i)
			}
		}
		if restarts := scrape("skep_service_restarts"); running == 0 || restarts < 9 {
			c.T().Errorf("a task ran in %v scrapes and there were %v restarts, want at least 1 and 9", running, restarts)
		}

		// No write to the store marks the moment at which the task has lasted.
		repaired.Store(true)
		c.Wait(time.Minute)
		if scrape("skep_service_state", "state=converged") != 1 || scrape("skep_service_restarts") != 0 {
			c.T().Error("the service did not recover")
		}
	})
}

func TestStatusIsUnknownWhenAllWorkersAreKilled(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		m, scrape := monitoredManager(c)
		c.Workers(3)
		c.DeployOn("node.role==worker", "web", 3)
		awaitMetric := func(want float64, name string, labels ...string) {
			c.Await(name, time.Minute, func() error {
				if got := scrape(name, labels...); got != want {
					return fmt.Errorf("got %v, want %v", got, want)
				}
				return nil
			})
		}
		awaitMetric(3, "skep_service_running_tasks")
		for _, name := range c.Others(m.Name) {
			c.Kill(name)
		}
		awaitMetric(3, "skep_service_unknown_tasks")
		awaitMetric(0, "skep_service_running_tasks")
		awaitMetric(1, "skep_service_state", "state=unknown")
		awaitMetric(3, "swarm_manager_nodes", "state=disconnected")

		health, err := skep.NewInsightClient(m.Socket()).ClusterHealth(c.T().Context(), &skep.ClusterHealthRequest{})
		if health.GetState() != skep.ClusterHealthResponse_CRITICAL {
			c.T().Errorf("got health %v, %v; want CRITICAL", health, err)
		}
		// Traefik routes to the tasks that are listed as running.
		var listed *api.ListTasksResponse
		if err := c.Ask(func(ctx context.Context, m client.Clients) (err error) {
			listed, err = m.Control.ListTasks(ctx, &api.ListTasksRequest{})
			return err
		}); err != nil || len(listed.Tasks) != 3 {
			c.T().Fatalf("got tasks %v, %v; want 3", listed, err)
		}
		for _, task := range listed.Tasks {
			if task.Status.State != api.TaskState_RUNNING || task.DesiredState != api.TaskState_RUNNING {
				c.T().Errorf("task %s is %v and should be %v", task.Id, task.Status.State, task.DesiredState)
			}
		}

		for _, name := range c.Others(m.Name) {
			c.Restart(name)
		}
		awaitMetric(1, "skep_service_state", "state=converged")
	})
}
