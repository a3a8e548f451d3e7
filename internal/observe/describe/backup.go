package describe

import (
	"fmt"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// LastBackup sums up the last good backups of some data. The time is that of the oldest, so that one new backup cannot
// hide the others. It is nil if there is none.
func LastBackup(backups []*skep.DataBackup, configured bool) (at *timestamppb.Timestamp, text string) {
	if !configured {
		return nil, "none; 'swarmctl backup init' sets backups up"
	}
	var size uint64
	wanted, lacking := 0, 0
	for _, b := range backups {
		if b.Exempt != "" {
			continue
		}
		wanted++
		size += b.SizeBytes
		failing := b.Error != "" || b.Obstacle != "" || b.Overdue
		if failing || b.Suspect || b.SavedAt == nil {
			lacking++
		}
		if at == nil || b.SavedAt != nil && b.SavedAt.AsTime().Before(at.AsTime()) {
			at = b.SavedAt
		}
	}
	switch {
	case wanted == 0:
		return nil, "no data to save"
	case lacking > 0:
		return at, fmt.Sprintf("%d of %d missing or failing; see 'swarmctl backup ls'", lacking, wanted)
	}
	return at, units.BytesSize(float64(size))
}
