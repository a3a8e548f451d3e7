package stackcmd

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/internal/sys/escape"
)

// confirmVolumes lists the volumes that --volumes deletes and asks, before anything is removed.
func (r *stackRemoval) confirmVolumes(ctx context.Context) error {
	if !r.withVolumes {
		return nil
	}
	listed, err := r.stackVolumes().ListStackVolumes(ctx, &skep.ListStackVolumesRequest{Stack: r.name})
	r.keptCopies = listed.GetKeptCopies()
	if err != nil || len(listed.Volumes) == 0 {
		return err
	}
	r.volumes, r.found = listed.Volumes, true
	fmt.Fprintf(r.Err, "Stack %s has these volumes of its own:\n", escape.Line(r.name))
	for _, v := range r.volumes {
		fmt.Fprintln(r.Err, " ", placeOfVolume(v))
	}
	return datacmd.ConfirmDataChange(r.App, "Remove the stack, and delete their data?", "removed", r.yes)
}

// deleteVolumes deletes the confirmed volumes. One that has to stay does not keep the others.
func (r *stackRemoval) deleteVolumes(ctx context.Context) error {
	failedBefore := len(r.kept)
	for _, v := range r.volumes {
		if v.Obstacle != "" {
			r.kept = append(r.kept, fmt.Sprintf("volume %s stays: %s", placeOfVolume(v), escape.Line(v.Obstacle)))
			continue
		}
		_, err := r.stackVolumes().DeleteStackVolume(ctx, &skep.DeleteStackVolumeRequest{Stack: r.name, Name: v.Name, NodeId: v.NodeId})
		if status.Code(err) == codes.Canceled {
			return err
		}
		if err != nil {
			r.kept = append(r.kept, fmt.Sprintf("volume %s stays: %s", placeOfVolume(v), r.Conn.ErrorText(err)))
			continue
		}
		fmt.Fprintln(r.Out, "Deleted volume", placeOfVolume(v))
	}
	r.printKeptCopies()
	if len(r.kept) > failedBefore {
		r.kept = append(r.kept, fmt.Sprintf("Once that has changed, run 'swarmctl stack rm --volumes %s' again.", escape.Argument(r.name)))
	}
	return nil
}

func (r *stackRemoval) printKeptCopies() {
	if len(r.keptCopies) == 0 {
		return
	}
	fmt.Fprintln(r.Out, "These replaced copies stay. To delete them, run:")
	for _, v := range r.keptCopies {
		fmt.Fprintln(r.Out, escape.Line(fmt.Sprintf("  swarmctl volume discard %s --node %s", escape.Argument(v.Name), escape.Argument(v.Hostname))))
	}
}

func (r *stackRemoval) stackVolumes() skep.StackVolumesClient {
	return skep.NewStackVolumesClient(command.RetryingConn{ClientConnInterface: r.Conn.GRPC, Notices: r.Conn.Notices})
}

func placeOfVolume(v *skep.StackVolume) string { return escape.Line(v.Name + " on " + v.Hostname) }
