package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
)

func newNodePromoteCommand(a *app) *cobra.Command {
	var waiting waitFlags
	c := &cobra.Command{
		Use: "promote NODE…", Short: "Promote one or more nodes to manager", Args: arguments(1, -1),
		Long: `Promote one or more nodes to manager and wait until they can vote.

A new manager votes once it has caught up with the raft log. Three managers
tolerate one failure and five tolerate two; an even number adds no tolerance.`,
		Example: "  swarmctl node promote two three\n  swarmctl node promote two --detach",
	}
	waiting.registerDetach(c.Flags())
	waiting.registerTimeout(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		// Request all promotions before waiting, so that the nodes catch up in parallel.
		var requested []*api.Node
		err = each(c.Context(), a, nodeFinder(control), args, func(n *api.Node) error {
			if err := setRole(c.Context(), control, n, api.NodeRole_MANAGER); err != nil {
				return err
			}
			requested = append(requested, n)
			return nil
		})
		for _, n := range requested {
			if failed := a.awaitRole(c.Context(), control, n, waiting, "to become a voting manager", a.conn.promotionStep); failed != nil && err == nil {
				err = failed
			} else if failed != nil {
				a.printError(failed)
			}
		}
		return err
	}
	return c
}

func newNodeDemoteCommand(a *app) *cobra.Command {
	var waiting waitFlags
	c := &cobra.Command{
		Use: "demote NODE…", Short: "Demote one or more managers to worker", Args: arguments(1, -1),
		Long: `Demote one or more managers to worker and wait for the change.

A leader transfers leadership first. Managers are demoted one at a time to
preserve the quorum.`,
		Example: "  swarmctl node demote three",
	}
	waiting.registerDetach(c.Flags())
	waiting.registerTimeout(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		return each(c.Context(), a, nodeFinder(control), args, func(n *api.Node) error {
			if err := setRole(c.Context(), control, n, api.NodeRole_WORKER); err != nil {
				return err
			}
			return a.awaitRole(c.Context(), control, n, waiting, "to become a worker", a.conn.demotionStep)
		})
	}
	return c
}

// setRole sets the node's desired role, unless that change is already in progress.
func setRole(ctx context.Context, control api.ControlClient, n *api.Node, role api.NodeRole) error {
	switch requested := n.GetSpec().GetDesiredRole() == role; {
	case requested && n.Role == role && (role == api.NodeRole_WORKER || n.ManagerStatus != nil):
		return fmt.Errorf("node %s is already a %s", nodeName(n), roleName(role))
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
func (a *app) awaitRole(ctx context.Context, control api.ControlClient, n *api.Node, flags waitFlags, what string,
	poll func(context.Context, api.ControlClient, *api.Node) (step, error)) error {
	if flags.detach {
		return nil
	}
	name := nodeName(n)
	return a.poller.await(ctx, operation{
		name: name, what: "node " + name + " " + what, see: "swarmctl node inspect " + name, flags: flags,
		poll: func(ctx context.Context) (step, error) { return poll(ctx, control, n) },
	})
}

// currentNode reads n again.
func currentNode(ctx context.Context, control api.ControlClient, n *api.Node) (*api.Node, error) {
	r, err := control.GetNode(ctx, &api.GetNodeRequest{NodeId: n.Id})
	if status.Code(err) == codes.NotFound {
		return nil, exitf(ExitNotFound, "node %s was removed while waiting", nodeName(n))
	}
	return r.GetNode(), err
}

// promotionStep returns the progress of n's promotion.
func (c *connection) promotionStep(ctx context.Context, control api.ControlClient, n *api.Node) (step, error) {
	n, err := currentNode(ctx, control, n)
	if err != nil {
		return step{}, err
	}
	switch m := n.ManagerStatus; {
	case n.GetSpec().GetDesiredRole() != api.NodeRole_MANAGER:
		return step{}, exitf(ExitFailed, "node %s was demoted while waiting", nodeName(n))
	case n.GetStatus().GetState() == api.NodeStatus_DOWN:
		return step{text: "waiting for the node: it is down"}, nil
	case n.Role != api.NodeRole_MANAGER:
		return step{text: "obtaining a manager certificate"}, nil
	case m == nil:
		return step{text: "joining the raft group"}, nil
	case m.Reachability != api.RaftMemberStatus_REACHABLE && !m.Leader:
		return step{text: "joined, but the leader cannot reach it at " + m.Addr}, nil
	}
	insight, err := c.insight()
	if err != nil {
		return step{}, err
	}
	health, err := insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
	switch {
	case isUnimplemented(err): // stock managers have no learners
		return step{text: "is a manager", reached: true}, nil
	case err != nil:
		return step{}, err
	}
	for _, m := range health.Managers {
		if m.NodeId == n.Id && !m.Learner {
			return step{text: "is a voting manager", reached: true}, nil
		}
		if m.NodeId == n.Id && m.Behind > 0 {
			return step{text: fmt.Sprintf("catching up: %s to go", plural(m.Behind, "entry", "entries"))}, nil
		}
	}
	return step{text: "catching up"}, nil
}

// demotionStep returns the progress of n's demotion.
func (c *connection) demotionStep(ctx context.Context, control api.ControlClient, n *api.Node) (step, error) {
	now, err := currentNode(ctx, control, n)
	if status.Code(err) == codes.FailedPrecondition {
		// The demoted node may be the local one, which no longer serves the control API.
		if local, localErr := c.local(); localErr == nil {
			if r, localErr := local.Status(ctx, &skep.StatusRequest{}); localErr == nil && r.NodeId == n.Id && !r.Manager {
				return step{text: "is a worker", reached: true}, nil
			}
		}
	}
	if err != nil {
		return step{}, err
	}
	switch m := now.ManagerStatus; {
	case now.GetSpec().GetDesiredRole() != api.NodeRole_WORKER:
		return step{}, exitf(ExitFailed, "node %s was promoted while waiting", nodeName(n))
	case m.GetLeader():
		return step{text: "transferring leadership"}, nil
	case m != nil:
		return step{text: "leaving the raft group"}, nil
	case now.Role != api.NodeRole_WORKER:
		return step{text: "left the raft group"}, nil
	}
	return step{text: "is a worker", reached: true}, nil
}

// plural formats a count: "1 entry", "5 entries".
func plural[N int | uint32 | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
