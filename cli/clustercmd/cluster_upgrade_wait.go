package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/health/problem"
)

// upgradePatience is how long a machine and the swarm may take to recover from a restart.
const upgradePatience = 5 * time.Minute

func (u *upgrade) readHealth(ctx context.Context) (*skep.ClusterHealthResponse, error) {
	insight, err := u.Conn.Insight()
	if err != nil {
		return nil, err
	}
	return insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
}

// managersFault returns why no machine may be restarted, or "".
func managersFault(h *skep.ClusterHealthResponse) string {
	for _, m := range h.Managers {
		switch name := cmp.Or(m.Hostname, m.NodeId); {
		case m.Reachability != skep.ManagerHealth_REACHABLE:
			return "manager " + name + " is not reachable"
		case m.Learner:
			return "manager " + name + " does not vote yet"
		case m.DiskError != "":
			return "the disk of manager " + name + " is full"
		}
	}
	for _, p := range h.Problems {
		if kind, _ := problem.KindOf(p.Id); kind == problem.MassSilence || kind == problem.ManagerBehind {
			return p.What
		}
	}
	return ""
}

// stoppedSwarmd describes a machine that is up while its swarmd is not, or returns "". The package may be the cause.
func stoppedSwarmd(h *skep.ClusterHealthResponse) string {
	for _, p := range h.Problems {
		if kind, _ := problem.KindOf(p.Id); kind == problem.SwarmdDown {
			return p.What + "; start it, or install a working package there by hand"
		}
	}
	return ""
}

// faults returns the problems that an upgrade could cause. Others may be old ones that only the new version finds.
func faults(h *skep.ClusterHealthResponse) []*skep.Problem {
	kinds := []problem.Kind{problem.NodeDown, problem.SwarmdDown, problem.EngineProblem, problem.AddressMismatch, problem.ServiceFailing}
	return slices.DeleteFunc(slices.Clone(h.Problems), func(p *skep.Problem) bool {
		kind, _ := problem.KindOf(p.Id)
		return p.Severity < skep.Problem_WARNING || !slices.Contains(kinds, kind)
	})
}

// newFault returns a fault that was not there before, or "".
func newFault(before, now *skep.ClusterHealthResponse) string {
	for _, p := range faults(now) {
		if !slices.ContainsFunc(before.Problems, func(old *skep.Problem) bool { return old.Id == p.Id }) {
			return p.What
		}
	}
	return ""
}

// awaitMachine waits until the swarmd of m does its work, every manager has caught up, and nothing has broken.
func (u *upgrade) awaitMachine(ctx context.Context, m *upgradedMachine) error {
	var running bool
	var commit uint64 // the end of the log when swarmd was first seen running
	var last string
	check := func(ctx context.Context) (string, error) {
		if !running {
			status, err := serverStatus(ctx, u.App, m.server, u.Err)
			if err != nil || status.State != skep.StatusResponse_RUNNING {
				return cmp.Or(status.GetMessage(), "swarmd is starting"), err
			}
			running, m.version = true, status.Version
		}
		health, err := u.readHealth(ctx)
		if err != nil {
			return "", err
		}
		u.health, commit = health, cmp.Or(commit, health.CommitIndex)
		if fault := cmp.Or(managersFault(health), laggard(health, commit), newFault(u.before, health)); fault != "" {
			return fault, nil
		}
		return u.unready(ctx, m.node)
	}
	err := u.Poller.Await(ctx, command.Operation{
		Name: command.NodeName(m.node), Flags: command.WaitFlags{Timeout: upgradePatience}, Interval: time.Second,
		Poll: func(ctx context.Context) (output.Step, error) {
			fault, err := check(ctx)
			if ctx.Err() != nil {
				return output.Step{}, ctx.Err()
			}
			if err != nil { // the manager that commands go to may be the one that has restarted
				fault = u.Conn.ErrorText(err)
				u.Conn.Release()
			}
			last = fault
			return output.Step{Text: cmp.Or(fault, "is ready"), Reached: fault == ""}, nil
		},
	})
	if command.ExitStatus(err) == command.ExitTimeout {
		return fmt.Errorf("after %s, %s; see 'swarmctl cluster health', and 'journalctl -u swarmd' there",
			upgradePatience, cmp.Or(last, "there is no answer"))
	}
	return err
}

// laggard names a manager that lacks the log up to commit, or returns "".
func laggard(h *skep.ClusterHealthResponse, commit uint64) string {
	for _, m := range h.Managers {
		if !m.Leader && m.MatchIndex < commit {
			return "manager " + cmp.Or(m.Hostname, m.NodeId) + " is catching up"
		}
	}
	return ""
}

// unready says so if the leader has not heard from n. A node that was down before the upgrade need not return.
func (u *upgrade) unready(ctx context.Context, n *api.Node) (string, error) {
	control, err := u.Conn.Control()
	if err != nil {
		return "", err
	}
	now, err := currentNode(ctx, control, n)
	if err != nil || now.GetStatus().GetState() == api.NodeStatus_READY || n.GetStatus().GetState() == api.NodeStatus_DOWN {
		return "", err
	}
	return "node " + command.NodeName(n) + " is not ready", nil
}
