package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
)

func deployCommand() *cobra.Command {
	var socket, addr string
	var agents, replicas int
	c := &cobra.Command{
		Use: "deploy", Short: "Measure deploying one service on simulated agents", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			p, err := dialSocket(socket, 1)
			if err != nil {
				return err
			}
			defer p.close()
			control := api.NewControlClient(p[0])
			f, err := startFleet(c.Context(), control, agents, addr)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, f.leave(c.Context(), control)) }()
			d, err := measureDeploy(c.Context(), control, f, replicas)
			if err != nil {
				return err
			}
			if err := f.checkStayedReady(c.Context(), control); err != nil {
				return fmt.Errorf("check failed: %w", err)
			}
			if err := d.result(agents, replicas).print(c.OutOrStdout(), c.ErrOrStderr()); err != nil {
				return err
			}
			return d.remove(c.Context(), control) // the agents must still be connected
		},
	}
	c.Flags().StringVarP(&socket, "socket", "s", ".skep/swarmd.sock", "socket of the manager")
	c.Flags().StringVar(&addr, "addr", "127.0.0.1:4242", "remote address of the manager")
	c.Flags().IntVar(&agents, "agents", 100, "number of agents")
	c.Flags().IntVar(&replicas, "replicas", 1000, "number of replicas")
	return c
}

// deployment is a service and the time until all its replicas were running.
type deployment struct {
	service  *api.Service
	replicas int
	took     time.Duration
}

func (d deployment) result(agents, replicas int) result {
	return result{Bench: "deploy", Params: fmt.Sprintf("agents=%d, replicas=%d", agents, replicas), Value: d.took.Seconds(), Unit: "s",
		Detail: fmt.Sprintf("%.0f tasks/s", float64(replicas)/d.took.Seconds()), Check: "one running task per slot, spread evenly over the agents"}
}

// measureDeploy deploys a service and verifies the placement of its tasks.
func measureDeploy(ctx context.Context, control api.ControlClient, f *fleet, replicas int) (deployment, error) {
	d, err := deploy(ctx, control, f, replicas)
	if err != nil {
		return d, err
	}
	if err := d.check(ctx, control, f, replicas); err != nil {
		// A node that was marked down explains most misplaced tasks.
		return d, fmt.Errorf("check failed: %w", errors.Join(err, f.checkStayedReady(ctx, control)))
	}
	return d, nil
}

// deploy creates a service and waits until the manager reports all replicas running.
func deploy(ctx context.Context, control api.ControlClient, f *fleet, replicas int) (deployment, error) {
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(replicas))
	defer cancel()
	start, before := time.Now(), f.received.Load()
	r, err := control.CreateService(ctx, &api.CreateServiceRequest{Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: fmt.Sprintf("bench-%d", start.UnixNano())},
		Task: &api.TaskSpec{
			Runtime:   &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "bench"}},
			Placement: &api.Placement{Constraints: []string{"node.role==worker"}},
		},
		Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: uint64(replicas)}},
	}})
	if err != nil {
		return deployment{}, err
	}
	d := deployment{service: r.Service, replicas: replicas}
	// Each poll makes the manager count the tasks, so polling starts only when the agents have them all.
	for f.received.Load()-before < int64(replicas) {
		if err := sleep(ctx, max(100*time.Microsecond, time.Since(start)/200)); err != nil {
			return d, fmt.Errorf("%d of %d tasks have reached an agent: %w", f.received.Load()-before, replicas, err)
		}
	}
	if err := awaitRunning(ctx, control, r.Service.Id, uint64(replicas), start); err != nil {
		return d, err
	}
	d.took = time.Since(start)
	return d, nil
}

// awaitRunning polls until n tasks are running. The interval is 2% of the time since
// start, which bounds the measurement error without overloading a slow manager.
func awaitRunning(ctx context.Context, control api.ControlClient, id string, n uint64, start time.Time) error {
	for {
		r, err := control.ListServiceStatuses(ctx, &api.ListServiceStatusesRequest{Services: []string{id}})
		if err != nil {
			return err
		}
		running := r.Statuses[0].RunningTasks
		if running == n {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d of %d tasks are running: %w", running, n, ctx.Err())
		case <-time.After(max(500*time.Microsecond, time.Since(start)/50)):
		}
	}
}

func (d deployment) check(ctx context.Context, control api.ControlClient, f *fleet, replicas int) error {
	r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{d.service.Id}}})
	if err != nil {
		return err
	}
	perNode, slots := map[string]int{}, map[uint64]bool{}
	for _, t := range r.Tasks {
		switch {
		case t.GetStatus().GetState() != api.TaskState_RUNNING:
			return fmt.Errorf("task %s is %s", t.Id, t.GetStatus().GetState())
		case !f.nodes[t.NodeId]:
			return fmt.Errorf("task %s is on node %q, which is not a simulated agent", t.Id, t.NodeId)
		case slots[t.Slot]:
			return fmt.Errorf("slot %d has two tasks", t.Slot)
		}
		slots[t.Slot] = true
		perNode[t.NodeId]++
	}
	if len(r.Tasks) != replicas {
		return fmt.Errorf("%d tasks instead of %d", len(r.Tasks), replicas)
	}
	minimum, maximum := replicas/len(f.nodes), (replicas+len(f.nodes)-1)/len(f.nodes)
	for node, n := range perNode {
		if n < minimum || n > maximum {
			return fmt.Errorf("node %s has %d tasks, an even spread is %d to %d", node, n, minimum, maximum)
		}
	}
	return nil
}

// remove removes the service and waits until its tasks are gone.
func (d deployment) remove(ctx context.Context, control api.ControlClient) error {
	if _, err := control.RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: d.service.Id}); err != nil {
		return err
	}
	return d.awaitGone(ctx, control)
}

func (d deployment) awaitGone(ctx context.Context, control api.ControlClient) error {
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(d.replicas))
	defer cancel()
	for {
		r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{d.service.Id}}})
		if err != nil || len(r.Tasks) == 0 {
			return err
		}
		if err := sleep(ctx, 20*time.Millisecond+time.Duration(len(r.Tasks))*100*time.Microsecond); err != nil {
			return fmt.Errorf("%d tasks of a removed service are left: %w", len(r.Tasks), err)
		}
	}
}
