package clustercmd

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/health/problem"
)

// firewallWarnings waits for the nodes to follow the firewall's new setting, and says where they do not.
func firewallWarnings(ctx context.Context, a *command.App, on bool) []string {
	warnings, err := awaitFirewalls(ctx, a)
	switch unsupported := status.Code(err) == codes.Unimplemented; {
	case unsupported && on:
		return []string{"the firewall filters nothing until the takeover is finished and every node is upgraded"}
	case err != nil && !unsupported:
		reason := status.Convert(err).Message()
		return append(warnings, "the setting is stored, but its effect is unknown ("+reason+"): see 'swarmctl cluster health'")
	}
	return warnings
}

func awaitFirewalls(ctx context.Context, a *command.App) (warnings []string, _ error) {
	conn, err := a.Conn.Dial()
	if err != nil {
		return nil, err
	}
	r, err := skep.NewHostNetworksClient(conn).AwaitFirewalls(ctx, &skep.AwaitFirewallsRequest{})
	if err != nil {
		return nil, err
	}
	if len(r.Pending) > 0 {
		warnings = append(warnings, "the firewall has not changed yet on "+strings.Join(r.Pending, ", ")+": check that swarmd runs there")
	}
	report, err := skep.NewInsightClient(conn).ClusterHealth(ctx, &skep.ClusterHealthRequest{})
	for _, p := range report.GetProblems() {
		switch kind, _ := problem.KindOf(p.Id); kind {
		case problem.FirewallOpen:
			warnings = append(warnings, fmt.Sprintf("%s: %s", p.What, p.Next))
		case problem.FirewallFailing, problem.FirewallUnreported:
			warnings = append(warnings, fmt.Sprintf("%s: %s", p.What, p.Why))
		default:
		}
	}
	return warnings, err
}
