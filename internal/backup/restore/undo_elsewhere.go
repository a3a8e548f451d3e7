package restore

import (
	"context"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/model"
	"skep/store"
)

// The undo of a restore to another node returns the claims and pins to the superseded copies. It changes no data.

// supersededBy returns the records of the copies that r has left on its former node, and that are not known to be deleted.
func supersededBy(s *store.Snapshot, r *skep.VolumeRestore) []*skep.VolumeClaim {
	if !r.Restored || r.From == nil || inPlace(r) {
		return nil
	}
	x := claims.NewIndex(s)
	return slices.DeleteFunc(claims.List(s), func(c *skep.VolumeClaim) bool {
		ofRestore := c.NodeId == r.From.NodeId && slices.Contains(transfer.RestoredNames(r), c.Volume)
		at := x.CopyOf(s, c)
		return !ofRestore || at.State != claims.SupersededByRestore || at.Node == nil || x.Gone(at)
	})
}

// canReturn reports whether the former node of r is up, and has superseded copies.
func canReturn(s *store.Snapshot, r *skep.VolumeRestore) bool {
	if len(supersededBy(s, r)) == 0 {
		return false
	}
	_, unusable := transfer.MachineOf(s, r.From)
	return unusable == nil
}

// planReturn is [planner.undo] for a restore that [canReturn].
func (p *planner) planReturn(earlier *skep.VolumeRestore) error {
	r := &skep.VolumeRestore{From: earlier.To, To: earlier.From, Stack: earlier.Stack, Undoes: earlier.Id, VolumeIds: map[string]string{}}
	records := supersededBy(p.s, earlier)
	var items []*coverage.Item
	for _, d := range earlier.Data {
		item := itemOf(p.items, r, d)
		if item == nil {
			return fmt.Errorf("%s is no longer used on node %s: see 'swarmctl volume claims'", coverage.Title(d.Name), r.From.Hostname)
		}
		before := &skep.BackupSnapshot{Name: d.Name, DataId: d.Id, Hostname: r.To.Hostname, Time: earlier.StartedAt}
		if at := slices.IndexFunc(records, func(c *skep.VolumeClaim) bool { return c.Volume == d.Name }); at >= 0 {
			before.DataId = claims.DataID(records[at])
			r.VolumeIds[d.Name] = records[at].VolumeId
		} else if len(item.Claims) > 0 {
			return errNoFormerCopy(r, d.Name)
		}
		r.Data = append(r.Data, &skep.NodeData{Id: item.Id, Name: d.Name, Path: d.Path, Snapshot: before, ReplacedCopy: d.Name})
		items = append(items, item)
	}
	back := *p
	back.request = &skep.PlanVolumeRestoresRequest{To: r.To.NodeId}
	if _, err := back.destination(items, p.restOf(claimsOf(items), items), false); err != nil {
		return err
	}
	r.Services = servicesOf(items)
	p.note("What was written since the restore stays on node %s.", r.From.Hostname)
	return p.add(r)
}

func errNoFormerCopy(r *skep.VolumeRestore, name string) error {
	return model.Errorf(model.Precondition, "node %s no longer has %s, so the restore cannot be taken back: restore another snapshot instead",
		r.To.Hostname, coverage.Title(name))
}

// isReturn reports whether r comes from [planner.planReturn].
func isReturn(r *skep.VolumeRestore) bool { return r.Undoes != "" && r.From != nil && !inPlace(r) }

// checkFormerCopies returns an error unless the destination of r still has the copies, and no container uses them.
func (rs *Restorer) checkFormerCopies(ctx context.Context, s *store.Snapshot, r *skep.VolumeRestore) error {
	for _, d := range r.Data {
		request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT}
		if d.Path != "" {
			request.Paths = []string{d.Path}
		} else {
			request.Volumes = []*skep.MovedVolume{{Name: d.Name}}
		}
		message := &skep.ManagerMessage{Message: &skep.ManagerMessage_Move{Move: request}}
		reply, err := transfer.Ask(ctx, s, rs.Ask, r.To, message, (*skep.NodeMessage).GetMove)
		if err != nil {
			return err
		}
		if len(reply.GetMissingPaths()) > 0 || len(reply.GetVolumes()) < len(request.Volumes) {
			return errNoFormerCopy(r, d.Name)
		}
		for _, v := range reply.GetVolumes() {
			if len(v.Outsiders) > 0 {
				return model.Errorf(model.Precondition, "container %s uses volume %s on node %s: stop it first", v.Outsiders[0], d.Name, r.To.Hostname)
			}
		}
	}
	return nil
}
