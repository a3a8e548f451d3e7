package stackcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/project/hostsettings"
	"skep/internal/project/reservednames"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// removeLocalNetworks removes the networks that the nodes have created for the stack.
func (r *stackRemoval) removeLocalNetworks(ctx context.Context) error {
	if stackClient(r.App).Facts(ctx, r.name).IsRestricted() {
		return nil
	}
	response, err := skep.NewLocalNetworksClient(r.Conn.GRPC).RemoveLocalNetworks(ctx, &skep.RemoveLocalNetworksRequest{Stack: r.name})
	if command.IsUnimplemented(err) {
		return nil
	}
	for _, n := range response.GetRemoved() {
		r.found = true
		fmt.Fprintln(r.Out, escape.Line("Removed network "+n.Name+" on "+n.NodeName))
	}
	for _, n := range response.GetKept() {
		r.found = true
		reason := "it is used by " + hostsettings.MemberNames(n)
		if len(n.Members) == 0 {
			reason = "tasks still run on it; run the command again once they have stopped"
		}
		fmt.Fprintln(r.Out, escape.Line("Kept network "+n.Name+" on "+n.NodeName+", because "+reason))
	}
	declaresNetwork := func(s *api.Service) bool {
		return slices.ContainsFunc(state.LocalNetworksOf(s.GetSpec().GetTask()), func(n state.LocalNetwork) bool { return n.Definition != nil })
	}
	if failed := response.GetFailedNodes(); len(failed) > 0 && slices.ContainsFunc(r.services, declaresNetwork) {
		r.Warn("the stack's local networks may remain on " + strings.Join(failed, ", ") + "; run the command again to remove them")
	}
	if nodes := response.GetReservingNodes(); len(nodes) > 0 {
		r.Warn("'docker compose up' fails on " + strings.Join(nodes, ", ") + " until swarmd there has removed the stack's placeholders; " +
			"if it is not running, run '" + reservednames.RemoveCommand + "' there")
	}
	return err
}
