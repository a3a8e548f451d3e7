package restic

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// Release 0.13.0 was the first to store what the tests in this file read.

func TestStoredFormatOfAccessSnapshots(t *testing.T) {
	t.Parallel()
	tags := []string{"skep", "access", "version=9", "swarm=c1", "sequence=3", "writer=", "order=1970-01-01T00:01:40Z"}
	mark := &skep.BackupMark{SwarmId: "c1", Sequence: 3, Order: &timestamppb.Timestamp{Seconds: 100}}
	if got := accessIn("id", tags); got.Version != 9 || !proto.Equal(got.Mark, mark) {
		t.Errorf("got %+v", got)
	}
	if !slices.Contains(tags, accessTag) || AccessFile != "access.age" {
		t.Errorf("a restore now looks for the tag %s and the file %s", accessTag, AccessFile)
	}
}

// A context is in the tags of a manifest by the numbers of its fields, and in its file by their names.
func TestStoredFormatOfUnrequestedBackups(t *testing.T) {
	t.Parallel()
	const tag = "context=0123456789abcdef:IgRzaG9wwAwB4BIB"
	const inFile = `{"updateOf":"shop","byDefault":true,"unattended":true}`
	want := &skep.BackupContext{UpdateOf: "shop", ByDefault: true, Unattended: true}
	if got := manifestIn("id", []string{tag}).Contexts["0123456789abcdef"]; !proto.Equal(got, want) {
		t.Errorf("the tag has %v, want %v", got, want)
	}
	got := &skep.BackupContext{}
	if err := protojson.Unmarshal([]byte(inFile), got); err != nil || !proto.Equal(got, want) {
		t.Errorf("the file has %v, %v; want %v", got, err, want)
	}
}
