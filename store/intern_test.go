package store

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
)

func TestInternerSharesOnlyEqualMetadata(t *testing.T) {
	t.Parallel()
	var in taskInterner
	intern := func(version uint64, created int64) *api.Meta {
		task := &api.Task{Meta: &api.Meta{Version: &api.Version{Index: version}, CreatedAt: &timestamppb.Timestamp{Seconds: created}}}
		in.intern(task)
		return task.Meta
	}
	if first := intern(1, 10); intern(1, 10) != first {
		t.Error("equal metadata is not shared")
	}
	if got := intern(1, 11).CreatedAt.Seconds; got != 11 {
		t.Errorf("creation time = %d, want 11", got)
	}
	for version := range uint64(2 * maxInternedMetas) {
		intern(version, 10)
	}
	if len(in.metas) > maxInternedMetas {
		t.Errorf("cache has %d entries, want at most %d", len(in.metas), maxInternedMetas)
	}
}
