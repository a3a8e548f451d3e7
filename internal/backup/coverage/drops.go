package coverage

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
)

const (
	// substantialBytes is the size from which data can count as shrunk.
	substantialBytes = 256 << 10
	// dropWarning is how long a drop is reported.
	dropWarning = 7 * 24 * time.Hour
	// DropRetention is how long the last full snapshot before a drop is kept.
	DropRetention = 31 * 24 * time.Hour
)

// Shrunk reports whether data has less than a tenth of a substantial size left, as after a wipe.
func Shrunk(from, to uint64) bool { return from >= substantialBytes && to < from/10 }

// NewDrop returns the record of a drop that was found now.
func NewDrop(fullSnapshot string, from, to uint64, now time.Time) *skep.SizeDrop {
	return &skep.SizeDrop{At: timestamppb.New(now), FromBytes: from, ToBytes: to, SnapshotId: fullSnapshot}
}

// RecentDrops returns the drops whose full snapshots must still be kept.
func RecentDrops(b *skep.DataBackup, now time.Time) []*skep.SizeDrop {
	return slices.DeleteFunc(slices.Clone(b.Drops), func(d *skep.SizeDrop) bool { return now.Sub(d.At.AsTime()) > DropRetention })
}

// CurrentDrop returns the first drop of the last week from which the data has not recovered, or nil.
func CurrentDrop(b *skep.DataBackup, now time.Time) *skep.SizeDrop {
	for _, d := range b.Drops {
		if now.Sub(d.At.AsTime()) <= dropWarning && Shrunk(d.FromBytes, b.SizeBytes) {
			return d
		}
	}
	return nil
}

// expiringStore matches the images of Redis and its forks, whose files shrink when keys expire or a queue is emptied.
var expiringStore = regexp.MustCompile(`(^|/)(redis|redis-stack|redis-stack-server|valkey|keydb|dragonfly)([:@][^/]*)?$`)

// dropMatters reports whether a service that still exists could miss the data. Expiry always leaves some bytes.
func dropMatters(b *skep.DataBackup, users []*api.Service) bool {
	return slices.ContainsFunc(users, func(svc *api.Service) bool {
		return b.SizeBytes == 0 || !expiringStore.MatchString(svc.GetSpec().GetTask().GetContainer().GetImage())
	})
}

func dropWarningOf(b *skep.DataBackup, users []*api.Service, now time.Time) string {
	d := CurrentDrop(b, now)
	if d == nil || !dropMatters(b, users) {
		return ""
	}
	return fmt.Sprintf("shrunk from %s to %s; the last full snapshot is %.8s", SizeText(d.FromBytes), SizeText(b.SizeBytes), d.SnapshotId)
}

// SizeText returns a size as users see it.
func SizeText(bytes uint64) string { return units.BytesSize(float64(bytes)) }
