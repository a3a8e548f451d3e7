package revision

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/store"
)

// The last updatesKept backups for the updates of each stack stay for updateRetention, whatever else is kept.
const (
	updatesKept     = 3
	updateRetention = 30 * 24 * time.Hour
)

// UpdateRetention decides which of the backups for the updates of one stack stay, and with them their revisions. The zero
// value is ready for use.
type UpdateRetention struct {
	count      int
	hasOwnData bool
}

// Keeps reports whether a backup stays. Call it for each one, the latest first. ownData means that no other version may
// have written its data. Retries after a failed rollback lack that, so the last backup from before stays however many there are.
func (u *UpdateRetention) Keeps(age time.Duration, ownData bool) bool {
	if age > updateRetention {
		return false
	}
	isLastWithOwnData := ownData && !u.hasOwnData
	u.hasOwnData = u.hasOwnData || ownData
	u.count++
	return u.count <= updatesKept || isLastWithOwnData
}

// NoteUpdateBackup records that a deploy has saved the data of a revision. ownData is as in [UpdateRetention.Keeps].
func NoteUpdateBackup(tx *store.Tx, stack string, number uint64, ownData bool) error {
	list := All(tx.Snapshot, stack)
	for _, r := range list {
		if r.Number == number {
			r.SavedForUpdateAt = timestamppb.New(tx.Now())
			r.SavedOwnData = r.SavedOwnData || ownData
			return writeList(tx, stack, list)
		}
	}
	return nil
}

// applyLimits splits a list into the revisions that stay and the others.
func applyLimits(list []*skep.StackRevision, now time.Time) (kept, dropped []*skep.StackRevision) {
	recent := slices.DeleteFunc(slices.Clone(list), (*skep.StackRevision).GetKeptForBackup)
	for len(recent) > Kept || totalSize(recent) > maxBytes {
		i := oldestToDrop(recent)
		recent = slices.Delete(recent, i, i+1)
	}
	size := totalSize(recent)
	var retention UpdateRetention
	for _, r := range slices.Backward(list) {
		hasBackup := r.SavedForUpdateAt != nil && retention.Keeps(now.Sub(r.SavedForUpdateAt.AsTime()), r.SavedOwnData)
		switch {
		case slices.Contains(recent, r):
			kept = append(kept, r)
		case hasBackup && size+r.Size <= maxBytes:
			r.KeptForBackup = true
			size += r.Size
			kept = append(kept, r)
		default:
			dropped = append(dropped, r)
		}
	}
	slices.Reverse(kept)
	return kept, dropped
}

// oldestToDrop returns the index of the oldest revision other than the last that succeeded.
func oldestToDrop(list []*skep.StackRevision) int {
	succeeded := func(r *skep.StackRevision) bool { return r.Outcome == skep.StackRevision_SUCCEEDED }
	if succeeded(list[0]) && !slices.ContainsFunc(list[1:], succeeded) {
		return 1
	}
	return 0
}

func totalSize(list []*skep.StackRevision) (size uint64) {
	for _, r := range list {
		size += r.Size
	}
	return size
}
