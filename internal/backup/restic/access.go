package restic

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strconv"

	"skep/api/skep"
)

// The tags of an access record. It is neither whole nor unfinished, so release 0.12.0 ignores it.
const (
	accessTag  = "access"
	versionTag = "version="
)

// AccessFile is the file in the snapshot of an access record.
const AccessFile = "access.age"

// AccessSnapshot is what the tags of a [skep.AccessRecord] repeat of it.
type AccessSnapshot struct {
	ID      string
	Mark    *skep.BackupMark
	Version uint64
}

func accessIn(id string, tags []string) AccessSnapshot {
	version, _ := strconv.ParseUint(tagValue(tags, versionTag), 10, 64) // a restore compares it with the record's
	return AccessSnapshot{ID: id, Mark: markIn(tags), Version: version}
}

// accessReadBackLimit covers the files of an access record, and few of those that a run adds at the same time.
const accessReadBackLimit = 1 << 20

// SaveAccess adds an access record, whose file write produces, and reads it back. It returns [ErrDamaged] if the storage
// has not kept it as it was written. A refused read is no failure.
func (r Repository) SaveAccess(ctx context.Context, a AccessSnapshot, write func(io.Writer) error) error {
	tags := append([]string{skepTag, accessTag, versionTag + strconv.FormatUint(a.Version, 10)}, markTags(a.Mark)...)
	earlier, unlisted := r.ListFiles(ctx)
	if _, err := r.saveComplete(ctx, a.Mark.SwarmId+"-access", tags, AccessFile, write); err != nil {
		return err
	}
	if unlisted != nil {
		return ctx.Err()
	}
	if err := r.readBack(ctx, earlier, accessReadBackLimit); errors.Is(err, ErrDamaged) {
		return err
	}
	return ctx.Err()
}

// AccessOf returns the access records of a cluster, latest first.
func (h History) AccessOf(swarmID string) []AccessSnapshot {
	records := slices.DeleteFunc(slices.Clone(h.Access), func(a AccessSnapshot) bool { return a.Mark.SwarmId != swarmID })
	slices.SortFunc(records, func(a, b AccessSnapshot) int {
		return cmp.Or(cmp.Compare(b.Mark.Sequence, a.Mark.Sequence), b.Mark.Order.AsTime().Compare(a.Mark.Order.AsTime()))
	})
	return records
}

// replacedAccess returns the IDs of all access records of a cluster but the latest, which serves every earlier state.
func (h History) replacedAccess(swarmID string) (ids []string) {
	for i, a := range h.AccessOf(swarmID) {
		if i > 0 {
			ids = append(ids, a.ID)
		}
	}
	return ids
}
