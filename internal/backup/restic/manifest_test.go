package restic

import (
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

func TestTagsOfATakeoverSayWhatItContinues(t *testing.T) {
	t.Parallel()
	for _, continues := range []*skep.BackupMark{nil, {Sequence: 7, Writer: "A"}} {
		m := Manifest{Mark: &skep.BackupMark{Sequence: 9, Order: timestamppb.Now()}, Takeover: true, Continues: continues}
		if got := manifestIn("id", m.tags()).Continues; !proto.Equal(got, continues) {
			t.Errorf("got %v, want %v", got, continues)
		}
	}
}

func TestManifestThatNobodyCouldReadIsRefused(t *testing.T) {
	t.Parallel()
	m := Manifest{Mark: &skep.BackupMark{Sequence: math.MaxInt64 + 1, Order: timestamppb.Now()}}
	if err := (Repository{}).WriteManifest(t.Context(), m, nil); err == nil || !strings.Contains(err.Error(), "false snapshot") {
		t.Errorf("got %v", err)
	}
}

func TestTagsOfAManifestHaveTheContextsOfItsSnapshots(t *testing.T) {
	t.Parallel()
	want := &skep.BackupContext{
		Stacks: []*skep.BackedUpStack{{Name: "shop", Revision: 7, AfterFailedRollback: true}}, Crashing: []string{"shop_db"}, UpdateOf: "shop",
	}
	const stored = "context=0123456789abcdef:EgoKBHNob3AQBygBGgdzaG9wX2RiIgRzaG9w"
	m := Manifest{Contexts: map[string]*skep.BackupContext{"0123456789abcdef": want}}
	if tags := m.tags(); !slices.Contains(tags, stored) {
		t.Errorf("got the tags %q", tags)
	}
	got := manifestIn("id", []string{stored, "context=invalid:!", "context=truncated:EgoK"}).Contexts
	if len(got) != 1 || !proto.Equal(got["0123456789abcdef"], want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
