package dashboard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/machine/diskspace"
	"skep/store"
)

// diskMeter is a disk of a node's engine. Text is empty if its usage is not known.
type diskMeter struct {
	Label, Path, Text, Note string
	Percent                 uint32
	Low                     bool
}

// disks returns the disks of a paired node. There is at least one.
func (s *Server) disks(r request, nodeID string) []diskMeter {
	a := r.polls.disks.latest(r, func(ctx context.Context) (*skep.ListDisksResponse, error) {
		return skep.NewEngineDisksClient(s.cfg.Conn).ListDisks(ctx, &skep.ListDisksRequest{NodeId: nodeID})
	})
	meters := []diskMeter{{Label: "Engine disk", Note: a.absence}}
	for _, d := range a.response.GetDisks() {
		meters = []diskMeter{meterOf("Engine disk", d, d.Error)}
		for _, images := range d.ImageDisks {
			meters = append(meters, meterOf("Image disk", images, cmp.Or(images.Error, d.Error)))
		}
	}
	return meters
}

func meterOf(label string, d *skep.EngineDisk, failure string) diskMeter {
	meter := diskMeter{Label: label, Note: redactor{}.message(failure)}
	if d.Path != "" {
		meter.Path, meter.Text = clip(d.Path, maxLabelLen), diskspace.Text(d)
		meter.Percent, meter.Low = d.UsedPercent, d.Low
	}
	return meter
}

type claimRow struct {
	Volume, Since       string
	Node, Slot, MovedTo link
	State               badge
	// BackedUp is the time of the last good backup. Backup is set if there is more to say.
	BackedUp string
	Backup   badge
}

// claimRows returns the first of the selected volume claims, and the number of others.
func claimRows(s *store.Snapshot, selected func(*skep.VolumeClaim) bool) (rows []claimRow, more int) {
	listed, more := head(slices.DeleteFunc(claims.List(s), func(c *skep.VolumeClaim) bool { return !selected(c) }), rowsPerPage)
	backups := coverage.Status(s, time.Now())
	for _, c := range listed {
		row := claimRow{
			Volume: clip(c.Volume, maxLabelLen), Since: timestamp(c.Since.AsTime()),
			Slot: link{Text: claims.SlotName(c)}, State: claimBadge(c),
		}
		row.Node = nodeLink(s, c.NodeId)
		if row.Node.Path == "" { // a claim outlasts its node
			row.Node.Text = clip(cmp.Or(c.Hostname, c.NodeId), maxNameLen)
		}
		if svc, ok := s.Services.Named(c.Service); ok {
			row.Slot.Path = servicePath(svc.GetId())
		}
		if claims.StateOf(c).Left() {
			row.MovedTo = link{clip(c.MovedToHostname, maxNameLen), nodeLink(s, c.MovedToNodeId).Path}
		} else {
			row.BackedUp, row.Backup = backupOf(backups, c)
		}
		rows = append(rows, row)
	}
	return rows, more
}

func claimBadge(c *skep.VolumeClaim) badge {
	switch st := claims.StateOf(c); {
	case st.Contradicted():
		return badge{st.String(), toneWarning}
	case st.Left() && st != claims.SupersededByMove:
		return badge{claims.Use(c), toneWarning}
	case claims.InUse(c):
		return badge{claims.Use(c), toneGood}
	}
	return badge{claims.Use(c), toneIdle}
}

// backupOf returns the time of the last good backup of a claim's data, and what is wrong with its backups.
func backupOf(backups []*skep.DataBackup, c *skep.VolumeClaim) (at string, _ badge) {
	i := slices.IndexFunc(backups, func(b *skep.DataBackup) bool {
		return b.NodeId == c.NodeId && (b.Name == c.Volume || claims.Within(c.Volume, b.Name))
	})
	if i < 0 {
		return "", badge{"none", toneIdle}
	}
	b := backups[i]
	if b.SavedAt != nil {
		at = timestamp(b.SavedAt.AsTime())
	}
	switch {
	case b.CoveredBy != "":
		return "", badge{"covered by " + b.CoveredBy, toneIdle}
	case b.Exempt != "":
		return at, badge{"not saved", toneIdle}
	case b.Obstacle != "":
		return at, badge{"cannot be saved", toneWarning}
	case b.Error != "":
		return at, badge{"failed", toneWarning}
	case b.Overdue:
		return at, badge{"overdue", toneWarning}
	case at == "":
		return at, badge{"none yet", toneIdle}
	}
	return at, badge{}
}
