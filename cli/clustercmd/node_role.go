package clustercmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

func newNodePromoteCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use: "promote NODE…", Short: "Promote one or more nodes to manager", Args: command.Arguments(1, -1),
		Long: `Promote one or more nodes to manager and wait until they can vote.

A new manager votes once it has caught up with the raft log. Three managers
tolerate one failure and five tolerate two; an even number adds no tolerance.`,
		Example: "  swarmctl node promote two three\n  swarmctl node promote two --detach",
	}
	waiting.RegisterDetach(c.Flags())
	waiting.RegisterTimeout(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		// Request all promotions before waiting, so that the nodes catch up in parallel.
		var requested []*api.Node
		err = command.ForEach(c.Context(), a, command.NodeFinder(control), args, func(n *api.Node) error {
			if err := setRole(c.Context(), control, n, api.NodeRole_MANAGER); err != nil {
				return err
			}
			requested = append(requested, n)
			return nil
		})
		for _, n := range requested {
			if failed := awaitRole(c.Context(), a, control, n, waiting, "to become a voting manager", promotionStep); failed != nil && err == nil {
				err = failed
			} else if failed != nil {
				a.PrintError(failed)
			}
		}
		return err
	}
	return c
}

func newNodeDemoteCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use: "demote NODE…", Short: "Demote one or more managers to worker", Args: command.Arguments(1, -1),
		Long: `Demote one or more managers to worker and wait for the change.

A leader transfers leadership first. Managers are demoted one at a time to
preserve the quorum.`,
		Example: "  swarmctl node demote three",
	}
	waiting.RegisterDetach(c.Flags())
	waiting.RegisterTimeout(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		return command.ForEach(c.Context(), a, command.NodeFinder(control), args, func(n *api.Node) error {
			if err := setRole(c.Context(), control, n, api.NodeRole_WORKER); err != nil {
				return err
			}
			return awaitRole(c.Context(), a, control, n, waiting, "to become a worker", demotionStep)
		})
	}
	return c
}

// setRole sets the node's desired role, unless that change is already in progress.
func setRole(ctx context.Context, control api.ControlClient, n *api.Node, role api.NodeRole) error {
	switch requested := n.GetSpec().GetDesiredRole() == role; {
	case requested && n.Role == role && (role == api.NodeRole_WORKER || n.ManagerStatus != nil):
		return fmt.Errorf("node %s is already a %s", command.NodeName(n), roleName(role))
	case requested:
		return nil
	}
	return editNode(ctx, control, n, func(s *api.NodeSpec) { s.DesiredRole = role })
}

func roleName(role api.NodeRole) string {
	if role == api.NodeRole_MANAGER {
		return "manager"
	}
	return "worker"
}

// awaitRole waits until poll reports that the role change of n is complete.
func awaitRole(ctx context.Context, a *command.App, control api.ControlClient, n *api.Node, flags command.WaitFlags, what string,
	poll func(context.Context, *command.Connection, api.ControlClient, *api.Node) (output.Step, error)) error {
	if flags.Detach {
		return nil
	}
	name := command.NodeName(n)
	return a.Poller.Await(ctx, command.Operation{
		Name: name, What: "node " + name + " " + what, See: "swarmctl node inspect " + name, Flags: flags,
		Poll: func(ctx context.Context) (output.Step, error) { return poll(ctx, a.Conn, control, n) },
	})
}

// currentNode reads n again.
func currentNode(ctx context.Context, control api.ControlClient, n *api.Node) (*api.Node, error) {
	r, err := control.GetNode(ctx, &api.GetNodeRequest{NodeId: n.Id})
	if status.Code(err) == codes.NotFound {
		return nil, command.Exitf(command.ExitNotFound, "node %s was removed while waiting", command.NodeName(n))
	}
	return r.GetNode(), err
}

// promotionStep returns the progress of n's promotion.
func promotionStep(ctx context.Context, c *command.Connection, control api.ControlClient, n *api.Node) (output.Step, error) {
	n, err := currentNode(ctx, control, n)
	if err != nil {
		return output.Step{}, err
	}
	switch m := n.ManagerStatus; {
	case n.GetSpec().GetDesiredRole() != api.NodeRole_MANAGER:
		return output.Step{}, command.Exitf(command.ExitFailed, "node %s was demoted while waiting", command.NodeName(n))
	case n.GetStatus().GetState() == api.NodeStatus_DOWN:
		return output.Step{Text: "waiting for the node: it is down"}, nil
	case n.Role != api.NodeRole_MANAGER:
		return output.Step{Text: "obtaining a manager certificate"}, nil
	case m == nil:
		return output.Step{Text: "joining the raft group"}, nil
	case m.Reachability != api.RaftMemberStatus_REACHABLE && !m.Leader:
		return output.Step{Text: "joined, but the leader cannot reach it at " + m.Addr}, nil
	}
	insight, err := c.Insight()
	if err != nil {
		return output.Step{}, err
	}
	health, err := insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
	switch {
	case command.IsUnimplemented(err): // stock managers have no learners
		return output.Step{Text: "is a manager", Reached: true}, nil
	case err != nil:
		return output.Step{}, err
	}
	for _, m := range health.Managers {
		if m.NodeId == n.Id && !m.Learner {
			return output.Step{Text: "is a voting manager", Reached: true}, nil
		}
		if m.NodeId == n.Id && m.Behind > 0 {
			return output.Step{Text: fmt.Sprintf("catching up: %s to go", output.Plural(m.Behind, "entry", "entries"))}, nil
		}
	}
	return output.Step{Text: "catching up"}, nil
}

// demotionStep returns the progress of n's demotion.
func demotionStep(ctx context.Context, c *command.Connection, control api.ControlClient, n *api.Node) (output.Step, error) {
	now, err := currentNode(ctx, control, n)
	if status.Code(err) == codes.FailedPrecondition {
		// The demoted node may be the local one, which no longer serves the control API.
		if local, localErr := c.Local(); localErr == nil {
			if r, localErr := local.Status(ctx, &skep.StatusRequest{}); localErr == nil && r.NodeId == n.Id && !r.Manager {
				return output.Step{Text: "is a worker", Reached: true}, nil
			}
		}
	}
	if err != nil {
		return output.Step{}, err
	}
	switch m := now.ManagerStatus; {
	case now.GetSpec().GetDesiredRole() != api.NodeRole_WORKER:
		return output.Step{}, command.Exitf(command.ExitFailed, "node %s was promoted while waiting", command.NodeName(n))
	case m.GetLeader():
		return output.Step{Text: "transferring leadership"}, nil
	case m != nil:
		return output.Step{Text: "leaving the raft group"}, nil
	case now.Role != api.NodeRole_WORKER:
		return output.Step{Text: "left the raft group"}, nil
	}
	return output.Step{Text: "is a worker", Reached: true}, nil
}
