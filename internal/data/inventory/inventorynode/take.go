package inventorynode

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/data/inventory"
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/sys/vfs"
)

// Take writes the stamps, and returns the report of the volumes. A record that cannot be written stays as it is.
// Calls with stamps must not overlap with each other or with [volumerecord.EnsureID].
func Take(disk vfs.FS, volumes []volumerecord.Volume, stamps []*skep.VolumeStamp) *skep.VolumeReport {
	byVolume := map[string][]*skep.VolumeStamp{}
	for _, stamp := range stamps {
		byVolume[stamp.Volume] = append(byVolume[stamp.Volume], stamp)
	}
	var all []*skep.ReportedVolume
	for _, v := range volumes {
		if !v.Reported.Defined {
			var err error
			v.Reported.Record, err = volumerecord.Update(disk, v.Mountpoint, byVolume[v.Reported.Name])
			v.Reported.Unreadable = err != nil
		}
		all = append(all, v.Reported)
	}
	rank := func(v *skep.ReportedVolume) int { return -min(len(byVolume[v.Name])+len(v.GetRecord().GetMarks()), 1) }
	byName := func(a, b *skep.ReportedVolume) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(all, func(a, b *skep.ReportedVolume) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), byName(a, b)) })
	report, size := &skep.VolumeReport{}, framing
	for _, v := range all {
		if size += proto.Size(v) + framing; size > inventory.MaxReportBytes {
			report.Incomplete = true
			break
		}
		report.Volumes = append(report.Volumes, v)
	}
	slices.SortFunc(report.Volumes, byName)
	return report
}
