package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

func newClusterLeaveCommand(a *command.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "leave", Short: "Leave the swarm", Args: command.Arguments(0, 0),
		Long: `Remove the local node from the swarm. Its tasks are stopped and its swarm state is
deleted from disk. Other containers lose their overlay networks: the command names
them first, and then needs a confirmation or --force.

Demote a manager first with 'swarmctl node demote', so that it no longer counts
towards the quorum. With --force, a manager asks the leader to remove it, and
leaves anyway after 15 seconds without a leader. When the last manager leaves,
the swarm is destroyed with its services, secrets and certificates.

Under the packaged systemd units, the node stays out of any swarm until you remove
/var/lib/swarmd/left and restart swarmd.`,
		Example: "  swarmctl cluster leave\n  swarmctl cluster leave --force",
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "Leave without confirmation, even if this node is a manager")
	c.RunE = func(c *cobra.Command, _ []string) error {
		local, err := a.Conn.Local()
		if err != nil {
			return err
		}
		node, err := local.Status(c.Context(), &skep.StatusRequest{WithAttachedContainers: true})
		if err != nil {
			return err
		}
		cutsOff := len(node.AttachedContainers) > 0
		if cutsOff {
			a.Warn("leaving deletes the overlay networks of these running containers: " + strings.Join(node.AttachedContainers, ", ") +
				"; give them a bridge network, and create them again")
		}
		if (holdsSwarmState(node) || cutsOff) && !force {
			if force, err = confirmLeave(c.Context(), a, node); err != nil {
				return err
			}
		}
		return leave(c.Context(), a, local, force)
	}
	return c
}

func holdsSwarmState(node *skep.StatusResponse) bool {
	return node.Manager || node.State == skep.StatusResponse_LOCKED
}

// confirmLeave asks the user to confirm that a manager, or a node with attached containers, should leave. It fails
// without a terminal.
func confirmLeave(ctx context.Context, a *command.App, node *skep.StatusResponse) (bool, error) {
	reason, next := "has containers that would lose their networks.", "Use --force to leave anyway."
	if holdsSwarmState(node) {
		impact, last := leaveImpact(ctx, a.Conn, node)
		reason = "is a manager: " + impact
		if !last {
			next = fmt.Sprintf("Demote it first with 'swarmctl node demote %s', or use --force.", node.NodeId)
		}
	}
	in, ok := a.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) || !output.IsTerminal(a.Err) {
		return false, fmt.Errorf("this node %s\n%s", reason, next)
	}
	yes, err := command.Confirm(a.In, a.Err, fmt.Sprintf("This node %s\nLeave the swarm?", reason))
	switch {
	case err != nil:
		return false, err
	case !yes:
		return false, errors.New("cancelled")
	}
	return true, nil
}

// leaveImpact fetches the cluster's health and returns [describeLeave] for the local manager.
func leaveImpact(ctx context.Context, c *command.Connection, node *skep.StatusResponse) (text string, last bool) {
	const unknown = "the effect on the quorum is unknown because there is no leader."
	if node.State == skep.StatusResponse_LOCKED {
		return "it is locked, and leaving deletes its state.", true
	}
	insight, err := c.Insight()
	if err != nil {
		return unknown, false
	}
	h, err := insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
	if err != nil {
		return unknown, false
	}
	return describeLeave(h, node.NodeId)
}

// describeLeave describes how a manager's departure affects the quorum, and reports whether it is
// the last manager.
func describeLeave(h *skep.ClusterHealthResponse, nodeID string) (text string, last bool) {
	voters, present, counted := int(h.Voters), 0, false
	for _, m := range h.Managers {
		switch {
		case m.Learner:
		case m.NodeId == nodeID:
			counted = true
		case m.Reachability == skep.ManagerHealth_REACHABLE:
			present++
		}
	}
	if counted {
		voters--
	}
	needed := voters/2 + 1
	switch {
	case voters == 0:
		return "it is the only one. Leaving destroys the swarm with its services, secrets, configs and certificates, and disconnects all workers.", true
	case present < needed:
		return fmt.Sprintf("the swarm would lose its quorum (%s remaining, %d needed, %d reachable).",
			output.Plural(voters, "manager", "managers"), needed, present), false
	case present == needed && voters == 1:
		return "only one manager would remain.", false
	case present == needed:
		return fmt.Sprintf("the remaining %d could not tolerate a failure.", voters), false
	}
	return fmt.Sprintf("the remaining %d could lose %d.", voters, present-needed), false
}

// leave asks the node to leave and prints its progress.
func leave(ctx context.Context, a *command.App, local skep.LocalClient, force bool) error {
	stream, err := local.Leave(ctx, &skep.LeaveRequest{Force: force})
	if err != nil {
		return err
	}
	p := output.NewReporter(a.Err, "leave")
	for {
		m, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			fmt.Fprintln(a.Out, "This node has left the swarm.")
			return nil
		case ctx.Err() != nil:
			return command.Exitf(command.ExitInterrupted, "interrupted; the node is still leaving")
		case err != nil:
			return err
		}
		p.Report(output.Step{Text: m.Message})
		p.End() // a message may ask the user to act, so the next one must not replace it
	}
}
