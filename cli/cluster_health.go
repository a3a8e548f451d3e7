package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/sys/escape"
)

func newClusterHealthCommand(a *app) *cobra.Command {
	var strict bool
	c := &cobra.Command{
		Use: "health", Short: "Check the managers, nodes and services for problems", Args: arguments(0, 0),
		Long: `Check the fault tolerance of the managers, and list the problems of the swarm.

The exit status is 3 if a problem is critical, such as a service that is down. It is 7
if there is no leader, and 0 otherwise. With --strict, it is also 3 if there is a warning.`,
		Example: "  swarmctl cluster health\n  swarmctl cluster health --strict\n  swarmctl cluster health -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			a.conn.acceptsLeaderless = true
			insight, err := a.conn.insight()
			if err != nil {
				return err
			}
			health, err := insight.ClusterHealth(c.Context(), &skep.ClusterHealthRequest{})
			if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
				health = a.conn.leaderless(c.Context(), err)
			}
			if health == nil {
				return err
			}
			if err := a.printHealth(time.Now(), health); err != nil {
				return err
			}
			switch health.State {
			case skep.ClusterHealthResponse_CRITICAL:
				return exitf(ExitFailed, "")
			case skep.ClusterHealthResponse_NO_QUORUM:
				return exitf(ExitUnavailable, "")
			}
			if strict && health.State != skep.ClusterHealthResponse_HEALTHY {
				return exitf(ExitFailed, "")
			}
			return nil
		},
	}
	c.Flags().BoolVar(&strict, "strict", false, "exit with status 3 on warnings too")
	return c
}

// leaderless builds a health report from the local node's status, for use when there is no leader.
// It returns nil if the local node does not respond either.
func (c *connection) leaderless(ctx context.Context, reason error) *skep.ClusterHealthResponse {
	local, err := c.local()
	if err != nil {
		return nil
	}
	node, err := local.Status(ctx, &skep.StatusRequest{})
	if err != nil {
		return nil
	}
	return problem.Leaderless(node, c.errorText(reason))
}

func (c *console) printHealth(now time.Time, h *skep.ClusterHealthResponse) error {
	if c.format == "json" {
		data, err := marshalJSON(h)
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
		if err := rows(c, h.Managers, healthColumns(now)); err != nil {
			return err
		}
	}
	if p := h.RootRotation; p != nil {
		fmt.Fprintf(c.Out, "\nRoot CA rotation in progress: %s\n", escape.Line(rotationText(p, true)))
	}
	c.printProblems(h.Problems)
	if len(h.Losses) > 0 {
		fmt.Fprintln(c.Out, "\nIf a machine is lost:")
	}
	for _, loss := range h.Losses {
		fmt.Fprintf(c.Out, "  %s: %s\n", escape.Line(loss.Hostname), escape.Line(loss.Summary))
	}
	return nil
}

func (c *console) printProblems(problems []*skep.Problem) {
	for _, p := range problems {
		fmt.Fprintln(c.Out)
		c.paragraph(severity(p.Severity) + ": " + p.What)
		if p.Why != "" {
			c.paragraph("  why:  " + p.Why)
		}
		if p.CheckOutput != "" {
			fmt.Fprintf(c.Out, "        its health check printed: %s\n", escape.Line(p.CheckOutput))
		}
		if p.Next != "" {
			fmt.Fprintf(c.Out, "  next: %s\n", escape.Line(p.Next))
		}
	}
}

// noteReplicasTogether prints the notes about replicas that a rebalance would spread. They are only advice, so a
// failure to get them is ignored.
func (a *app) noteReplicasTogether(ctx context.Context) {
	insight, err := a.conn.insight()
	if err != nil {
		return
	}
	health, _ := insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
	a.printProblems(slices.DeleteFunc(health.GetProblems(), func(p *skep.Problem) bool { return p.Id != problem.ReplicasTogether.ID(p.NodeId) }))
}

func healthColumns(now time.Time) []column[*skep.ManagerHealth] {
	return []column[*skep.ManagerHealth]{
		{"HOSTNAME", func(m *skep.ManagerHealth) string { return cmp.Or(m.Hostname, m.NodeId, "(unknown)") }},
		{"STATUS", func(m *skep.ManagerHealth) string { return healthStatus(now, m) }},
		{"ADDRESS", (*skep.ManagerHealth).GetAddr},
		{"BEHIND", func(m *skep.ManagerHealth) string {
			if m.RaftId == 0 { // log position unknown
				return ""
			}
			return strconv.FormatUint(m.Behind, 10)
		}},
		{"CERTIFICATE", func(m *skep.ManagerHealth) string { return timeLeft(now, m.CertificateExpiresAt) }},
		{"VERSION", (*skep.ManagerHealth).GetVersion},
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
			s += " (" + age(now, m.UnreachableSince) + ")"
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

// timeLeft formats the time until t: "89 days left".
func timeLeft(now time.Time, t *timestamppb.Timestamp) string {
	switch {
	case t == nil:
		return ""
	case !t.AsTime().After(now):
		return "expired"
	}
	return strings.TrimSuffix(age(t.AsTime(), timestamppb.New(now)), " ago") + " left"
}

func severity(s skep.Problem_Severity) string {
	if s == skep.Problem_UNKNOWN {
		return "Problem"
	}
	return title(s)
}
