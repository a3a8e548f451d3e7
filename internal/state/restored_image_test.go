package state

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

func TestStoredFormatOfRestoredImages(t *testing.T) {
	t.Parallel()
	want := &skep.RestoredImage{
		Service: "db", Images: []string{"a@1"}, ImageInFiles: "a",
		ChangedAt: &timestamppb.Timestamp{Seconds: 1}, RestoredAt: &timestamppb.Timestamp{Seconds: 2},
	}
	stored := storedResource(t, "skep.restored-image", "RestoredImage", "0a02646212036140311a0161220208012a020802")
	if got, _ := RestoredImageOf(stored); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := RestoredImageID("db"); got != "skep.restored-image.7bdc25d1694ef984782a16f6" {
		t.Errorf("the resource now has the ID %s", got)
	}
}
