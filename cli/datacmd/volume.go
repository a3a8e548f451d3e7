package datacmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
)

// NewVolumeCommand returns "swarmctl volume" and its subcommands.
func NewVolumeCommand(a *command.App) *cobra.Command {
	return command.NewGroup("volume", "List, restore and move the data of services",
		newVolumeCreateCommand(a), newVolumeListCommand(a), newVolumeInspectCommand(a), newVolumeUpdateCommand(a),
		newVolumeAvailabilityCommand(a, "activate", "Allow new tasks to use one or more volumes", "active", api.VolumeSpec_ACTIVE),
		newVolumeAvailabilityCommand(a, "pause", "Prevent new tasks from using one or more volumes", "paused", api.VolumeSpec_PAUSE),
		newVolumeAvailabilityCommand(a, "drain", "Stop the tasks that use one or more volumes", "drained", api.VolumeSpec_DRAIN),
		newVolumeRemoveCommand(a), newVolumeClaimsCommand(a), newVolumeReleaseCommand(a), newVolumeConfirmCommand(a),
		newVolumeMoveCommand(a), newVolumeMovesCommand(a), newVolumeCancelMoveCommand(a), newVolumeDiscardCommand(a),
		newVolumeRestoreCommand(a), newVolumeRestoresCommand(a), newVolumeCancelRestoreCommand(a),
	)
}

// VolumeFinder finds cluster volumes. It rejects the name of a local volume, which must not be taken for a prefix.
func VolumeFinder(a *command.App, control api.ControlClient) command.Finder[*api.Volume] {
	return command.Finder[*api.Volume]{
		Kind:        "volume",
		Name:        volumeName,
		RejectOther: func(ctx context.Context, name string) error { return rejectLocalVolume(ctx, a, name) },
		Get: func(ctx context.Context, id string) (*api.Volume, error) {
			r, err := control.GetVolume(ctx, &api.GetVolumeRequest{VolumeId: id})
			return r.GetVolume(), err
		},
		List: func(ctx context.Context, q command.Query) ([]*api.Volume, error) {
			r, err := control.ListVolumes(ctx, &api.ListVolumesRequest{Filters: &api.ListVolumesRequest_Filters{
				Names: q.Names, NamePrefixes: q.NamePrefixes, IdPrefixes: q.IDPrefixes}})
			return r.GetVolumes(), err
		},
	}
}

func volumeName(v *api.Volume) string { return v.GetSpec().GetAnnotations().GetName() }

func newVolumeListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	var onlyLocal, sizes bool
	supported := output.CommonFilters(volumeName, output.SpecLabels, output.Filters[*api.Volume]{
		"name":   output.ByText(volumeName, strings.Contains),
		"driver": output.ByValue(func(v *api.Volume) string { return v.GetSpec().GetDriver().GetName() }),
		"group":  output.ByValue(func(v *api.Volume) string { return v.GetSpec().GetGroup() }),
	})
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List volumes", Args: command.Arguments(0, 0),
		Long: `List the cluster volumes, and the local volumes of the nodes.

--quiet, --format and JSON output show the cluster volumes, or with --local the local ones.`,
		Example: "  swarmctl volume ls\n  swarmctl volume ls --size\n  swarmctl volume ls --local --output json",
		RunE: func(c *cobra.Command, _ []string) error {
			table := !options.Quiet && a.Format != "json" && cmp.Or(options.Format, "table") == "table"
			if onlyLocal || sizes && !table {
				local, err := fetchLocalVolumes(c.Context(), a, sizes, true)
				if err != nil {
					return err
				}
				return output.List(a.Console, options, local, localVolumeListing(sizes))
			}
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			r, err := control.ListVolumes(c.Context(), &api.ListVolumesRequest{})
			if err != nil {
				return err
			}
			slices.SortStableFunc(r.Volumes, func(x, y *api.Volume) int { return strings.Compare(volumeName(x), volumeName(y)) })
			l := output.Listing[*api.Volume]{Filters: supported, Labels: output.SpecLabels[*api.Volume], Columns: []output.Column[*api.Volume]{
				{Title: "ID", Value: (*api.Volume).GetId},
				{Title: "NAME", Value: volumeName},
				{Title: "GROUP", Value: func(v *api.Volume) string { return v.GetSpec().GetGroup() }},
				{Title: "DRIVER", Value: func(v *api.Volume) string { return v.GetSpec().GetDriver().GetName() }},
				{Title: "AVAILABILITY", Value: func(v *api.Volume) string { return output.EnumTitle(v.GetSpec().GetAvailability()) }},
				{Title: "STATUS", Value: volumeStatus},
			}}
			printCluster := func() error { return output.List(a.Console, options, r.Volumes, l) }
			if !table {
				return printCluster()
			}
			return printVolumeTables(c.Context(), a, options, sizes, len(r.Volumes) > 0, printCluster)
		},
	}
	output.AddListFlags(c, &options, supported)
	c.Flags().BoolVar(&onlyLocal, "local", false, "List only local volumes")
	c.Flags().BoolVar(&sizes, "size", false, "Show the sizes of local volumes; this scans their directories")
	return c
}

func volumeStatus(v *api.Volume) string {
	on := len(slices.DeleteFunc(slices.Clone(v.PublishStatus), func(p *api.VolumePublishStatus) bool { return p.NodeId == "" }))
	switch {
	case v.PendingDelete:
		return "being removed"
	case v.GetVolumeInfo() == nil:
		return "being created"
	case on == 0:
		return "free"
	case on == 1:
		return "in use on 1 node"
	}
	return fmt.Sprintf("in use on %d nodes", on)
}

func summarizeVolume(s *output.Summary, v *api.Volume, nodes map[string]string) {
	spec, info := v.GetSpec(), v.GetVolumeInfo()
	s.Line("ID", v.Id)
	s.Line("Name", volumeName(v))
	s.Line("Group", spec.GetGroup())
	s.Line("Driver", spec.GetDriver().GetName())
	s.Labels("Driver option", spec.GetDriver().GetOptions())
	s.Labels("Label", spec.GetAnnotations().GetLabels())
	s.Line("Availability", output.EnumTitle(spec.GetAvailability()))
	s.Line("Scope", output.EnumTitle(spec.GetAccessMode().GetScope()))
	s.Line("Sharing", output.EnumTitle(spec.GetAccessMode().GetSharing()))
	s.Line("Status", volumeStatus(v))
	if size := info.GetCapacityBytes(); size > 0 {
		s.Line("Size", output.BytesText(size))
	}
	s.Line("Driver volume ID", info.GetVolumeId())
	for _, t := range info.GetAccessibleTopology() {
		s.Labels("Topology", t.GetSegments())
	}
	for _, p := range v.PublishStatus {
		if p.NodeId == "" {
			s.Line("Problem", p.Message)
			continue
		}
		name := nodes[p.NodeId]
		if name == "" {
			name = p.NodeId
		}
		s.Line("Node", strings.TrimSuffix(fmt.Sprintf("%s, %s: %s", name, strings.ToLower(output.EnumTitle(p.State)), p.Message), ": "))
	}
}

// editVolume changes the spec of a volume.
func editVolume(ctx context.Context, control api.ControlClient, v *api.Volume, edit func(*api.VolumeSpec)) error {
	return command.RetryOnConflict(v, func(v *api.Volume) error {
		spec := proto.CloneOf(v.GetSpec())
		edit(spec)
		_, err := control.UpdateVolume(ctx, &api.UpdateVolumeRequest{VolumeId: v.Id, VolumeVersion: v.GetMeta().GetVersion(), Spec: spec})
		return err
	}, func() (*api.Volume, error) {
		r, err := control.GetVolume(ctx, &api.GetVolumeRequest{VolumeId: v.Id})
		return r.GetVolume(), err
	})
}

func newVolumeUpdateCommand(a *command.App) *cobra.Command {
	var add *map[string]string
	var remove []string
	var availability string
	c := &cobra.Command{
		Use: "update VOLUME", Short: "Update a cluster volume", Args: command.Arguments(1, 1),
		Example: "  swarmctl volume update data --label-add tier=gold --label-rm old",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			if command.ChangedExcept(c) == "" {
				return fmt.Errorf("nothing to change: specify --label-add, --label-rm or --availability")
			}
			v, err := VolumeFinder(a, control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			want, err := command.ParseEnum[api.VolumeSpec_VolumeAvailability](availability, api.VolumeSpec_VolumeAvailability_value)
			if err != nil && c.Flags().Changed("availability") {
				return fmt.Errorf("--availability: %w", err)
			}
			return editVolume(c.Context(), control, v, func(s *api.VolumeSpec) {
				if availability != "" {
					s.Availability = want
				}
				command.EditLabels(&s.Annotations.Labels, *add, remove)
			})
		},
	}
	c.Flags().StringVar(&availability, "availability", "", "`AVAILABILITY` of the volume: active, pause or drain")
	add = command.PairsFlag(c.Flags(), "label-add", "", "Add or update a label `KEY=VALUE`")
	c.Flags().StringSliceVar(&remove, "label-rm", nil, "Remove a label by `KEY`")
	return c
}

func newVolumeAvailabilityCommand(a *command.App, verb, short, already string, want api.VolumeSpec_VolumeAvailability) *cobra.Command {
	return &cobra.Command{
		Use: verb + " VOLUME…", Short: short, Args: command.Arguments(1, -1),
		Example: "  swarmctl volume " + verb + " data",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			return command.ForEach(c.Context(), a, VolumeFinder(a, control), args, func(v *api.Volume) error {
				if v.GetSpec().GetAvailability() == want {
					return fmt.Errorf("volume %s is already %s", volumeName(v), already)
				}
				return editVolume(c.Context(), control, v, func(s *api.VolumeSpec) { s.Availability = want })
			})
		},
	}
}

func newVolumeRemoveCommand(a *command.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "rm VOLUME…", Aliases: []string{"remove"}, Short: "Remove one or more cluster volumes", Args: command.Arguments(1, -1),
		Long: `Remove one or more unused cluster volumes and delete their data. If a volume's last
tasks are stopping, the manager waits up to 30 seconds for them to release it.
For a local volume, the command only says how to delete it.

With --force, the volume is removed from the swarm immediately, even if it is in
use, without calling its driver. The data stays in the storage backend; depending
on the driver, a new volume with the same name finds it again.`,
		Example: "  swarmctl volume drain data && swarmctl volume rm data\n  swarmctl volume rm --force lost",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			volumes := VolumeFinder(a, control)
			volumes.RejectOther = func(ctx context.Context, name string) error {
				return explainRemoval(ctx, a, rejectLocalVolume(ctx, a, name))
			}
			return command.ForEach(c.Context(), a, volumes, args, func(v *api.Volume) error {
				_, err := control.RemoveVolume(c.Context(), &api.RemoveVolumeRequest{VolumeId: v.Id, Force: force})
				if err == nil {
					fmt.Fprintln(a.Out, v.Id)
				}
				return err
			})
		},
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "Remove a volume even if it is in use or its driver is gone")
	return c
}
