package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"skep/api"
)

func newVolumeCommand(a *app) *cobra.Command {
	return commandGroup("volume", "List, restore and move the data of services",
		newVolumeCreateCommand(a), newVolumeListCommand(a), newVolumeInspectCommand(a), newVolumeUpdateCommand(a),
		newVolumeAvailabilityCommand(a, "activate", "Allow new tasks to use one or more volumes", "active", api.VolumeSpec_ACTIVE),
		newVolumeAvailabilityCommand(a, "pause", "Prevent new tasks from using one or more volumes", "paused", api.VolumeSpec_PAUSE),
		newVolumeAvailabilityCommand(a, "drain", "Stop the tasks that use one or more volumes", "drained", api.VolumeSpec_DRAIN),
		newVolumeRemoveCommand(a), newVolumeClaimsCommand(a), newVolumeReleaseCommand(a), newVolumeConfirmCommand(a),
		newVolumeMoveCommand(a), newVolumeMovesCommand(a), newVolumeCancelMoveCommand(a), newVolumeDiscardCommand(a),
		newVolumeRestoreCommand(a), newVolumeRestoresCommand(a), newVolumeCancelRestoreCommand(a),
	)
}

func (a *app) volumeFinder(control api.ControlClient) finder[*api.Volume] {
	return finder[*api.Volume]{
		kind:        "volume",
		name:        volumeName,
		rejectOther: a.rejectLocalVolume,
		get: func(ctx context.Context, id string) (*api.Volume, error) {
			r, err := control.GetVolume(ctx, &api.GetVolumeRequest{VolumeId: id})
			return r.GetVolume(), err
		},
		list: func(ctx context.Context, q query) ([]*api.Volume, error) {
			r, err := control.ListVolumes(ctx, &api.ListVolumesRequest{Filters: &api.ListVolumesRequest_Filters{
				Names: q.names, NamePrefixes: q.namePrefixes, IdPrefixes: q.idPrefixes}})
			return r.GetVolumes(), err
		},
	}
}

func volumeName(v *api.Volume) string { return v.GetSpec().GetAnnotations().GetName() }

func newVolumeListCommand(a *app) *cobra.Command {
	var options listOptions
	var onlyLocal, sizes bool
	supported := commonFilters(volumeName, specLabels, filters[*api.Volume]{
		"name":   byText(volumeName, strings.Contains),
		"driver": byValue(func(v *api.Volume) string { return v.GetSpec().GetDriver().GetName() }),
		"group":  byValue(func(v *api.Volume) string { return v.GetSpec().GetGroup() }),
	})
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List volumes", Args: arguments(0, 0),
		Long: `List the cluster volumes, and the local volumes of the nodes.

--quiet, --format and JSON output show the cluster volumes, or with --local the local ones.`,
		Example: "  swarmctl volume ls\n  swarmctl volume ls --size\n  swarmctl volume ls --local --output json",
		RunE: func(c *cobra.Command, _ []string) error {
			table := !options.quiet && a.format != "json" && cmp.Or(options.format, "table") == "table"
			if onlyLocal || sizes && !table {
				local, err := a.fetchLocalVolumes(c.Context(), sizes, true)
				if err != nil {
					return err
				}
				return list(a.console, options, local, localVolumeListing(sizes))
			}
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			r, err := control.ListVolumes(c.Context(), &api.ListVolumesRequest{})
			if err != nil {
				return err
			}
			slices.SortStableFunc(r.Volumes, func(x, y *api.Volume) int { return strings.Compare(volumeName(x), volumeName(y)) })
			l := listing[*api.Volume]{filters: supported, labels: specLabels[*api.Volume], columns: []column[*api.Volume]{
				{"ID", (*api.Volume).GetId},
				{"NAME", volumeName},
				{"GROUP", func(v *api.Volume) string { return v.GetSpec().GetGroup() }},
				{"DRIVER", func(v *api.Volume) string { return v.GetSpec().GetDriver().GetName() }},
				{"AVAILABILITY", func(v *api.Volume) string { return title(v.GetSpec().GetAvailability()) }},
				{"STATUS", volumeStatus},
			}}
			printCluster := func() error { return list(a.console, options, r.Volumes, l) }
			if !table {
				return printCluster()
			}
			return a.printVolumeTables(c.Context(), options, sizes, len(r.Volumes) > 0, printCluster)
		},
	}
	addListFlags(c, &options, supported)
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

func summarizeVolume(s *summary, v *api.Volume, nodes map[string]string) {
	spec, info := v.GetSpec(), v.GetVolumeInfo()
	s.line("ID", v.Id)
	s.line("Name", volumeName(v))
	s.line("Group", spec.GetGroup())
	s.line("Driver", spec.GetDriver().GetName())
	s.labels("Driver option", spec.GetDriver().GetOptions())
	s.labels("Label", spec.GetAnnotations().GetLabels())
	s.line("Availability", title(spec.GetAvailability()))
	s.line("Scope", title(spec.GetAccessMode().GetScope()))
	s.line("Sharing", title(spec.GetAccessMode().GetSharing()))
	s.line("Status", volumeStatus(v))
	if size := info.GetCapacityBytes(); size > 0 {
		s.line("Size", bytesText(size))
	}
	s.line("Driver volume ID", info.GetVolumeId())
	for _, t := range info.GetAccessibleTopology() {
		s.labels("Topology", t.GetSegments())
	}
	for _, p := range v.PublishStatus {
		if p.NodeId == "" {
			s.line("Problem", p.Message)
			continue
		}
		name := nodes[p.NodeId]
		if name == "" {
			name = p.NodeId
		}
		s.line("Node", strings.TrimSuffix(fmt.Sprintf("%s, %s: %s", name, strings.ToLower(title(p.State)), p.Message), ": "))
	}
}

// editVolume changes the spec of a volume.
func editVolume(ctx context.Context, control api.ControlClient, v *api.Volume, edit func(*api.VolumeSpec)) error {
	return retryOnConflict(v, func(v *api.Volume) error {
		spec := proto.CloneOf(v.GetSpec())
		edit(spec)
		_, err := control.UpdateVolume(ctx, &api.UpdateVolumeRequest{VolumeId: v.Id, VolumeVersion: v.GetMeta().GetVersion(), Spec: spec})
		return err
	}, func() (*api.Volume, error) {
		r, err := control.GetVolume(ctx, &api.GetVolumeRequest{VolumeId: v.Id})
		return r.GetVolume(), err
	})
}

func newVolumeUpdateCommand(a *app) *cobra.Command {
	var add *map[string]string
	var remove []string
	var availability string
	c := &cobra.Command{
		Use: "update VOLUME", Short: "Update a cluster volume", Args: arguments(1, 1),
		Example: "  swarmctl volume update data --label-add tier=gold --label-rm old",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			if changedExcept(c) == "" {
				return fmt.Errorf("nothing to change: specify --label-add, --label-rm or --availability")
			}
			v, err := a.volumeFinder(control).find(c.Context(), args[0])
			if err != nil {
				return err
			}
			want, err := parseEnum[api.VolumeSpec_VolumeAvailability](availability, api.VolumeSpec_VolumeAvailability_value)
			if err != nil && c.Flags().Changed("availability") {
				return fmt.Errorf("--availability: %w", err)
			}
			return editVolume(c.Context(), control, v, func(s *api.VolumeSpec) {
				if availability != "" {
					s.Availability = want
				}
				editLabels(&s.Annotations.Labels, *add, remove)
			})
		},
	}
	c.Flags().StringVar(&availability, "availability", "", "`AVAILABILITY` of the volume: active, pause or drain")
	add = pairs(c.Flags(), "label-add", "", "Add or update a label `KEY=VALUE`")
	c.Flags().StringSliceVar(&remove, "label-rm", nil, "Remove a label by `KEY`")
	return c
}

func newVolumeAvailabilityCommand(a *app, verb, short, already string, want api.VolumeSpec_VolumeAvailability) *cobra.Command {
	return &cobra.Command{
		Use: verb + " VOLUME…", Short: short, Args: arguments(1, -1),
		Example: "  swarmctl volume " + verb + " data",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			return each(c.Context(), a, a.volumeFinder(control), args, func(v *api.Volume) error {
				if v.GetSpec().GetAvailability() == want {
					return fmt.Errorf("volume %s is already %s", volumeName(v), already)
				}
				return editVolume(c.Context(), control, v, func(s *api.VolumeSpec) { s.Availability = want })
			})
		},
	}
}

func newVolumeRemoveCommand(a *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "rm VOLUME…", Aliases: []string{"remove"}, Short: "Remove one or more cluster volumes", Args: arguments(1, -1),
		Long: `Remove one or more unused cluster volumes and delete their data. If a volume's last
tasks are stopping, the manager waits up to 30 seconds for them to release it.
For a local volume, the command only says how to delete it.

With --force, the volume is removed from the swarm immediately, even if it is in
use, without calling its driver. The data stays in the storage backend; depending
on the driver, a new volume with the same name finds it again.`,
		Example: "  swarmctl volume drain data && swarmctl volume rm data\n  swarmctl volume rm --force lost",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			volumes := a.volumeFinder(control)
			volumes.rejectOther = func(ctx context.Context, name string) error {
				return a.explainRemoval(ctx, a.rejectLocalVolume(ctx, name))
			}
			return each(c.Context(), a, volumes, args, func(v *api.Volume) error {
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
