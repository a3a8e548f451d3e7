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
	wanted, failing, unsaved := 0, 0, 0
	for _, b := range backups {
		if b.Exempt != "" {
			continue
		}
		wanted++
		size += b.SizeBytes
		switch {
		case b.Error != "", b.Obstacle != "", b.Overdue, b.Suspect:
			failing++
		case b.SavedAt == nil: // no run has tried to save it
			unsaved++
		}
		if at == nil || b.SavedAt != nil && b.SavedAt.AsTime().Before(at.AsTime()) {
			at = b.SavedAt
		}
	}
	switch {
	case wanted == 0:
		return nil, "no data to save"
	case failing > 0:
		return at, fmt.Sprintf("%d of %d missing or failing; see 'swarmctl backup ls'", failing+unsaved, wanted)
	case unsaved == wanted:
		return nil, "none yet; the next backup run saves the data"
	case unsaved > 0:
		return at, fmt.Sprintf("%d of %d saved; the next backup run saves the rest", wanted-unsaved, wanted)
	}
	return at, units.BytesSize(float64(size))
}
