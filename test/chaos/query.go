package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
)

// Health returns a manager's cluster health report.
func (n *Node) Health(ctx context.Context) (*skep.ClusterHealthResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return skep.NewInsightClient(n.conn).ClusterHealth(ctx, &skep.ClusterHealthRequest{})
}

// AwaitHealthy waits until every node is ready and every manager is a reachable, caught-up voter.
func (s *Swarm) AwaitHealthy(ctx context.Context, limit time.Duration) error {
	return eventually(ctx, limit, "all nodes are ready and all managers reachable", func(ctx context.Context) error {
		for _, n := range s.Nodes[:s.Managers] {
			h, err := n.Health(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
			if int(h.Voters) != s.Managers || int(h.CanLose) != (s.Managers-1)/2 {
				return fmt.Errorf("%s reports: %s (%d voters, can lose %d)", n.Name, h.Verdict, h.Voters, h.CanLose)
			}
		}
		r, err := s.Nodes[0].clients().Control.ListNodes(ctx, &api.ListNodesRequest{})
		if err != nil {
			return err
		}
		ready := 0
		for _, n := range r.Nodes {
			if n.GetStatus().GetState() == api.NodeStatus_READY {
				ready++
			}
		}
		if ready != len(s.Nodes) {
			return fmt.Errorf("%d of %d nodes are ready", ready, len(s.Nodes))
		}
		return nil
	})
}

// Leader waits for a leader other than except and returns it.
func (s *Swarm) Leader(ctx context.Context, except *Node) (*Node, error) {
	var leader *Node
	err := eventually(ctx, 30*time.Second, "a manager leads", func(ctx context.Context) error {
		for _, n := range s.Nodes[:s.Managers] {
			if n == except {
				continue
			}
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			r, err := n.clients().Local.Status(ctx, &skep.StatusRequest{})
			if err == nil && r.Leader {
				leader = n
				return nil
			}
		}
		return errors.New("no leader")
	})
	return leader, err
}

// Deploy creates a service running examples/hello and waits for it to converge.
func (s *Swarm) Deploy(ctx context.Context, name string, replicas int) error {
	out, err := exec.CommandContext(ctx, filepath.Join(s.bin, "swarmctl"), "--socket", s.Nodes[0].Socket, "service", "create", name,
		"--process", filepath.Join(s.bin, "hello"), "--replicas", strconv.Itoa(replicas), "--publish", "0:80").CombinedOutput()
	if err != nil {
		return fmt.Errorf("create service %s: %w: %s", name, err, out)
	}
	return nil
}

// Process is the process of a running task.
type Process struct {
	Pid       int32
	StartTime string // from /proc, to detect PID reuse
}

// Tasks returns each task's process by task ID. It fails unless every task's observed and desired
// state is RUNNING.
func (s *Swarm) Tasks(ctx context.Context, n *Node) (map[string]Process, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	r, err := n.clients().Control.ListTasks(ctx, &api.ListTasksRequest{})
	if err != nil {
		return nil, err
	}
	out := make(map[string]Process)
	for _, t := range r.Tasks {
		if t.GetStatus().GetState() != api.TaskState_RUNNING || t.DesiredState != api.TaskState_RUNNING {
			return nil, fmt.Errorf("task %s is %s and should be %s: %s %s", t.Id, t.GetStatus().GetState(), t.DesiredState, t.GetStatus().GetMessage(), t.GetStatus().GetErr())
		}
		p := Process{Pid: t.GetStatus().GetContainer().GetPid()}
		stat, err := procStat(int(p.Pid))
		if err != nil {
			return nil, fmt.Errorf("the process of task %s: %w", t.Id, err)
		}
		const startTime = 19
		p.StartTime = stat[startTime]
		out[t.Id] = p
	}
	return out, nil
}

// procStat returns the fields of /proc/PID/stat after the command name, which may contain spaces.
func procStat(pid int) ([]string, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil, err
	}
	return strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])), nil
}

// pause sleeps for d or until ctx is done.
func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// eventually retries f until it succeeds or limit expires.
func eventually(ctx context.Context, limit time.Duration, what string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for {
		err := f(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil || last == nil {
			last = err // prefer an error that the timeout did not cause
		}
		if pause(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("waited %v until %s: %w", limit, what, last)
		}
	}
}
