package testcluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/client"
	"skep/internal/testing/linear"
)

const (
	// checkLimit is the timeout for the linearizability check.
	checkLimit = 30 * time.Second
	// convergeLimit is the time allowed for convergence after all faults are healed.
	convergeLimit = 2 * time.Minute
)

// invariant is a property that must hold after every fault.
type invariant struct {
	name  string
	check func(c *Cluster) error
}

func invariants() []invariant {
	return []invariant{
		{"I1: no acknowledged write is lost", (*Cluster).noWriteIsLost},
		{"I2: versions only grow", (*Cluster).versionsGrow},
		{"I3: there is one leader, and managers hold the same state", (*Cluster).oneState},
		{"I4: a task's state never goes back", (*Cluster).tasksGoForward},
		{"I5: never two live tasks in a slot", (*Cluster).oneTaskInASlot},
	}
}

// NoChecks skips the final invariant checks, for a swarm that is not expected to recover.
func (c *Cluster) NoChecks() { c.unchecked = true }

// check heals the network, stops the writers, waits for convergence (I6) and checks the invariants.
// synctest detects leaked goroutines (I7).
func (c *Cluster) check() {
	c.t.Helper()
	if c.unchecked {
		return
	}
	c.Heal()
	for _, w := range c.histories {
		w.Stop()
	}
	c.AwaitConverged(convergeLimit)
	for _, w := range c.observers {
		w.stop()
	}
	for _, p := range invariants() {
		if err := p.check(c); err != nil {
			c.t.Errorf("%s: %v", p.name, err)
		}
	}
}

// managers returns the machines that are running a manager.
func (c *Cluster) managers() []string {
	var out []string
	for _, name := range c.names {
		if c.Status(name).GetManager() {
			out = append(out, name)
		}
	}
	return out
}

// AwaitConverged waits until there is a leader, all managers respond, every running node is ready in
// its desired role, and every replicated service has all its tasks running.
func (c *Cluster) AwaitConverged(limit time.Duration) {
	c.t.Helper()
	c.Await("I6: the swarm converges", limit, c.converged)
}

func (c *Cluster) converged() error {
	if c.Leader() == "" {
		return fmt.Errorf("no leader: %s", c.states())
	}
	var nodes []*api.Node
	var services []*api.Service
	var tasks []*api.Task
	for _, name := range c.managers() {
		ctx, cancel := context.WithTimeout(c.t.Context(), callLimit)
		control := c.Control(name)
		n, err := control.ListNodes(ctx, &api.ListNodesRequest{})
		if err == nil {
			nodes = n.GetNodes()
			var s *api.ListServicesResponse
			if s, err = control.ListServices(ctx, &api.ListServicesRequest{}); err == nil {
				services = s.GetServices()
				var t *api.ListTasksResponse
				if t, err = control.ListTasks(ctx, &api.ListTasksRequest{}); err == nil {
					tasks = t.GetTasks()
				}
			}
		}
		cancel()
		if err != nil {
			return fmt.Errorf("the manager on %s: %w", name, err)
		}
	}
	for _, name := range c.names {
		info := c.Status(name)
		if !c.machines[name].Running() {
			continue
		}
		i := slices.IndexFunc(nodes, func(n *api.Node) bool { return n.GetId() == info.GetNodeId() })
		if i < 0 {
			return fmt.Errorf("%s is not in the swarm: %s", name, c.states())
		}
		switch n := nodes[i]; {
		case n.GetStatus().GetState() != api.NodeStatus_READY:
			return fmt.Errorf("%s is %v: %s", name, n.GetStatus().GetState(), n.GetStatus().GetMessage())
		case n.GetRole() != n.GetSpec().GetDesiredRole():
			return fmt.Errorf("%s is a %v and should be a %v", name, n.GetRole(), n.GetSpec().GetDesiredRole())
		case info.GetManager() != (n.GetRole() == api.NodeRole_MANAGER):
			return fmt.Errorf("%s runs a manager: %v, its role is %v", name, info.GetManager(), n.GetRole())
		case (n.GetManagerStatus() != nil) != info.GetManager():
			return fmt.Errorf("%s runs a manager: %v, its status is %v", name, info.GetManager(), n.GetManagerStatus())
		case info.GetManager() && n.GetManagerStatus().GetReachability() != api.RaftMemberStatus_REACHABLE:
			return fmt.Errorf("the manager on %s is %v", name, n.GetManagerStatus().GetReachability())
		}
	}
	for _, s := range services {
		want := int(s.GetSpec().GetReplicated().GetReplicas())
		if s.GetSpec().GetReplicated() == nil {
			continue
		}
		running := 0
		for _, t := range tasks {
			if t.GetServiceId() != s.GetId() || t.GetDesiredState() != api.TaskState_RUNNING {
				continue
			}
			if t.GetStatus().GetState() != api.TaskState_RUNNING {
				return fmt.Errorf("task %s of %s is %v: %s %s", t.GetId(), s.GetSpec().GetAnnotations().GetName(), t.GetStatus().GetState(), t.GetStatus().GetMessage(), t.GetStatus().GetErr())
			}
			running++
		}
		if running != want {
			return fmt.Errorf("service %s has %d tasks and should have %d", s.GetSpec().GetAnnotations().GetName(), running, want)
		}
	}
	return nil
}

func (c *Cluster) noWriteIsLost() error {
	for _, w := range c.histories {
		for _, name := range c.managers() {
			ctx, cancel := context.WithTimeout(c.t.Context(), callLimit)
			objects, err := linear.Objects(ctx, c.Control(name))
			cancel()
			if err == nil {
				err = w.History.Present(objects)
			}
			if err != nil {
				return fmt.Errorf("at %s: %w", name, err)
			}
		}
		c.Logf("%d writes of %d operations were acknowledged; errors: %v", w.History.Writes(), w.History.Len(), w.Failures())
	}
	return nil
}

// oneState checks for a single leader and equal state. Managers are read at different times, so the
// comparison is retried.
func (c *Cluster) oneState() error {
	var leaders []string
	for _, name := range c.names {
		if c.Status(name).GetLeader() {
			leaders = append(leaders, name)
		}
	}
	if len(leaders) != 1 {
		return fmt.Errorf("got leaders %v, want one", leaders)
	}
	var differ error
	for range 50 {
		if differ = c.compare(); differ == nil {
			return nil
		}
		c.Wait(10 * poll)
	}
	return differ
}

func (c *Cluster) compare() error {
	var first, firstName string
	for _, name := range c.managers() {
		ctx, cancel := context.WithTimeout(c.t.Context(), callLimit)
		info, err := state(ctx, c.Machine(name).Client())
		cancel()
		switch {
		case err != nil:
			return fmt.Errorf("the manager on %s: %w", name, err)
		case firstName == "":
			first, firstName = info, name
		case info != first:
			return fmt.Errorf("the managers on %s and %s differ: %s", firstName, name, difference(first, info))
		}
	}
	return nil
}

func difference(a, b string) string {
	in := func(of, other string) []string {
		var out []string
		known := strings.Split(other, "\n")
		for l := range strings.SplitSeq(of, "\n") {
			if !slices.Contains(known, l) {
				out = append(out, l)
			}
		}
		return out[:min(len(out), 3)]
	}
	return fmt.Sprintf("%v / %v", in(a, b), in(b, a))
}

// state returns a manager's objects as text.
func state(ctx context.Context, m client.Clients) (string, error) {
	var lines []string
	add := func(message proto.Message) {
		data, _ := proto.MarshalOptions{Deterministic: true}.Marshal(message)
		lines = append(lines, fmt.Sprintf("%T %v %x", message, message, data))
	}
	services, err := m.Control.ListServices(ctx, &api.ListServicesRequest{})
	if err != nil {
		return "", err
	}
	for _, s := range services.GetServices() {
		add(s)
	}
	tasks, err := m.Control.ListTasks(ctx, &api.ListTasksRequest{})
	if err != nil {
		return "", err
	}
	for _, t := range tasks.GetTasks() {
		add(t)
	}
	configs, err := m.Control.ListConfigs(ctx, &api.ListConfigsRequest{})
	if err != nil {
		return "", err
	}
	for _, s := range configs.GetConfigs() {
		add(s)
	}
	nodes, err := m.Control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return "", err
	}
	for _, n := range nodes.GetNodes() {
		// Reachability depends on which manager responds.
		n = proto.CloneOf(n)
		n.ManagerStatus = nil
		add(n)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n"), nil
}
