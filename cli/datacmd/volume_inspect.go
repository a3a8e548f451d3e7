package datacmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/data/claims"
)

// localVolumeError reports that a command for cluster volumes was given the name of a local one.
type localVolumeError struct {
	// copies has the volume of each node that has one with the name.
	copies []localVolume
}

func (e *localVolumeError) Error() string {
	return fmt.Sprintf("%s is a local volume, and this command is only for cluster volumes; see 'swarmctl volume inspect %[1]s'",
		e.copies[0].Name)
}

// Unwrap gives the error its exit status.
func (*localVolumeError) Unwrap() error {
	return command.Exitf(command.ExitNotFound, "no such cluster volume")
}

// rejectLocalVolume returns a localVolumeError if a node has a volume with the name.
func rejectLocalVolume(ctx context.Context, a *command.App, name string) error {
	all, err := fetchLocalVolumes(ctx, a, false, false)
	if err != nil {
		return err
	}
	copies := slices.DeleteFunc(all, func(v localVolume) bool { return v.Name != name })
	if len(copies) == 0 {
		return nil
	}
	return &localVolumeError{copies}
}

func newVolumeInspectCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "inspect VOLUME", Short: "Display details of a volume", Args: command.Arguments(1, 1),
		Long: `Display details of a local volume on each node that has it, or of a cluster volume.

For a local volume, the JSON output is a list with one entry for each node.`,
		Example: "  swarmctl volume inspect shop_data",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			v, err := VolumeFinder(a, control).Find(c.Context(), args[0])
			if local, ok := errors.AsType[*localVolumeError](err); ok {
				return inspectLocalVolume(a.Console, local.copies)
			}
			if err != nil {
				return err
			}
			nodes, err := command.NodeNames(c.Context(), control)
			if err != nil {
				return err
			}
			return output.Inspect(a.Console, v, func(s *output.Summary) { summarizeVolume(s, v, nodes) })
		},
	}
}

func inspectLocalVolume(c *output.Console, copies []localVolume) error {
	if c.Format == "json" {
		return output.WriteJSONArray(c.Out, copies)
	}
	s := &output.Summary{Writer: output.NewTabWriter(c.Out)}
	s.Line("Name", copies[0].Name)
	s.Line("Driver", "local")
	for _, v := range copies {
		s.Line("Node", v.Hostname)
		s.Line("  State", v.stateText())
		s.Line("  Users", strings.Join(v.Users, ", "))
		s.Line("  If discarded", v.DiscardLoss)
	}
	return s.Writer.Flush()
}

// explainRemoval replaces a localVolumeError with one that says how to delete each copy. It returns other errors as they are.
func explainRemoval(ctx context.Context, a *command.App, cause error) error {
	local, ok := errors.AsType[*localVolumeError](cause)
	if !ok {
		return cause
	}
	client, err := claimsClient(a.Conn)
	if err != nil {
		return err
	}
	listed, err := client.ListClaims(ctx, &skep.ListClaimsRequest{})
	if err != nil {
		return err
	}
	control, err := a.Conn.Control()
	if err != nil {
		return err
	}
	services, err := control.ListServices(ctx, &api.ListServicesRequest{})
	if err != nil {
		return err
	}
	lines := []string{local.copies[0].Name + " is a local volume, which 'volume rm' does not delete"}
	for _, v := range local.copies {
		lines = append(lines, fmt.Sprintf("On %s it is %s: %s.", v.Hostname, v.stateText(), removalAdvice(v, listed.Claims, services.Services)))
	}
	return command.Exitf(command.ExitNotFound, "%s", strings.Join(lines, "\n"))
}

// removalAdvice says how to get rid of one node's copy, given the claims and the services of the swarm.
func removalAdvice(v localVolume, all []*skep.VolumeClaim, services []*api.Service) string {
	deleteByHand := fmt.Sprintf("run 'docker volume rm %s' on %s, which deletes its data", v.Name, v.Hostname)
	left := v.DiscardLoss != ""
	for _, claim := range all {
		if claim.Volume != v.Name || claim.Hostname != v.Hostname {
			continue
		}
		serviceExists := slices.ContainsFunc(services, func(s *api.Service) bool { return command.ServiceName(s) == claim.Service })
		switch state := claims.StateOf(claim); {
		case state == claims.Missing:
			return fmt.Sprintf("to forget it, run 'swarmctl volume release %s --node %s'", v.Name, v.Hostname)
		case state.Places() && serviceExists:
			return fmt.Sprintf("once the service %s is removed or no longer mounts it, %s", claim.Service, deleteByHand)
		case state.Left():
			left = true
		}
	}
	switch {
	case left:
		return fmt.Sprintf("run 'swarmctl volume discard %s --node %s'", v.Name, v.Hostname)
	case len(v.Users) > 0:
		return fmt.Sprintf("remove %s, and then %s", strings.Join(v.Users, " and "), deleteByHand)
	}
	return deleteByHand
}
