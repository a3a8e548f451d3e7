package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/health/problem"
	"skep/internal/sys/escape"
)

func newClusterHealthCommand(a *command.App) *cobra.Command {
	var strict bool
	c := &cobra.Command{
		Use: "health", Short: "Check the managers, nodes and services for problems", Args: command.Arguments(0, 0),
		Long: `Check the fault tolerance of the managers, and list the problems of the swarm.

The exit status is 3 if a problem is critical, such as a service that is down. It is 7
if there is no leader, and 0 otherwise. With --strict, it is also 3 if there is a warning.`,
		Example: "  swarmctl cluster health\n  swarmctl cluster health --strict\n  swarmctl cluster health -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			a.Conn.AcceptsLeaderless = true
			insight, err := a.Conn.Insight()
			if err != nil {
				return err
			}
			health, err := insight.ClusterHealth(c.Context(), &skep.ClusterHealthRequest{})
			if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
				health = leaderlessHealth(c.Context(), a.Conn, err)
			}
			if health == nil {
				return err
			}
			if err := printHealth(a.Console, time.Now(), health); err != nil {
				return err
			}
			switch health.State {
			case skep.ClusterHealthResponse_CRITICAL:
				return command.Exitf(command.ExitFailed, "")
			case skep.ClusterHealthResponse_NO_QUORUM:
				return command.Exitf(command.ExitUnavailable, "")
			}
			if strict && health.State != skep.ClusterHealthResponse_HEALTHY {
				return command.Exitf(command.ExitFailed, "")
			}
			return nil
		},
	}
	c.Flags().BoolVar(&strict, "strict", false, "exit with status 3 on warnings too")
	return c
}

// leaderlessHealth builds a health report from the local node's status, for use when there is no leader.
// It returns nil if the local node does not respond either.
func leaderlessHealth(ctx context.Context, c *command.Connection, reason error) *skep.ClusterHealthResponse {
	local, err := c.Local()
	if err != nil {
		return nil
	}
	node, err := local.Status(ctx, &skep.StatusRequest{})
	if err != nil {
		return nil
	}
	return problem.Leaderless(node, c.ErrorText(reason))
}

func printHealth(c *output.Console, now time.Time, h *skep.ClusterHealthResponse) error {
	if c.Format == "json" {
		data, err := output.MarshalJSON(h)
		if err == nil {
			_, err = fmt.Fprintf(c.Out, "%s\n", data)
		}
		return err
	}
	if headline := problem.Headline(h); headline != h.Verdict {
		fmt.Fprintln(c.Out, escape.Line(headline))
	}
	fmt.Fprintln(c.Out, escape.Line(h.Verdict))
	if len(h.Managers) > 0 {
		fmt.Fprintln(c.Out)
		if err := output.PrintTable(c, h.Managers, healthColumns(now)); err != nil {
			return err
		}
	}
	if p := h.RootRotation; p != nil {
		fmt.Fprintf(c.Out, "\nRoot CA rotation in progress: %s\n", escape.Line(rotationText(p, true)))
	}
	c.PrintProblems(h.Problems)
	if len(h.Losses) > 0 {
		fmt.Fprintln(c.Out, "\nIf a machine is lost:")
	}
	for _, loss := range h.Losses {
		fmt.Fprintf(c.Out, "  %s: %s\n", escape.Line(loss.Hostname), escape.Line(loss.Summary))
	}
	return nil
}

// noteReplicasTogether prints the notes about replicas that a rebalance would spread. They are only advice, so a
// failure to get them is ignored.
func noteReplicasTogether(ctx context.Context, a *command.App) {
	insight, err := a.Conn.Insight()
	if err != nil {
		return
	}
	health, _ := insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
	a.PrintProblems(slices.DeleteFunc(health.GetProblems(), func(p *skep.Problem) bool { return p.Id != problem.ReplicasTogether.ID(p.NodeId) }))
}

func healthColumns(now time.Time) []output.Column[*skep.ManagerHealth] {
	return []output.Column[*skep.ManagerHealth]{
		{Title: "HOSTNAME", Value: func(m *skep.ManagerHealth) string { return cmp.Or(m.Hostname, m.NodeId, "(unknown)") }},
		{Title: "STATUS", Value: func(m *skep.ManagerHealth) string { return healthStatus(now, m) }},
		{Title: "ADDRESS", Value: (*skep.ManagerHealth).GetAddr},
		{Title: "BEHIND", Value: func(m *skep.ManagerHealth) string {
			if m.RaftId == 0 { // log position unknown
				return ""
			}
			return strconv.FormatUint(m.Behind, 10)
		}},
		{Title: "CERTIFICATE", Value: func(m *skep.ManagerHealth) string { return output.TimeLeft(now, m.CertificateExpiresAt) }},
		{Title: "VERSION", Value: (*skep.ManagerHealth).GetVersion},
	}
}

func healthStatus(now time.Time, m *skep.ManagerHealth) string {
	var s string
	switch {
	case m.Leader:
		s = "Leader"
	case m.Reachability == skep.ManagerHealth_REACHABLE:
		s = "Reachable"
	case m.Reachability == skep.ManagerHealth_UNREACHABLE:
		s = "Unreachable"
		if m.UnreachableSince != nil {
			s += " (" + output.Age(now, m.UnreachableSince) + ")"
		}
	default:
		s = "Unknown"
	}
	if m.DiskError != "" {
		s += ", disk full"
	}
	if m.Learner {
		s += ", catching up"
	}
	return s
}
