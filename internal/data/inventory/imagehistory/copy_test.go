package imagehistory

import (
	"log/slog"
	"reflect"
	"testing"
)

func recorderOf(stored *Uses) *Recorder {
	return &Recorder{Log: slog.New(slog.DiscardHandler), EditUses: func(edit func(*Uses) bool) error {
		edit(stored)
		return nil
	}}
}

func TestUsesOutlastTheStateDirectory(t *testing.T) {
	t.Parallel()
	dataDir := t.TempDir()
	original := Uses{useOfDB("b", 20)} // release 0.12.0 has made no copy
	r := recorderOf(&original)
	r.adoptCopy(t.Context(), dataDir)
	r.RecordRestore(t.Context(), "shop", "data", []string{"db:1@a"}, atSecond(5))

	for name, stored := range map[string]Uses{"empty": nil, "an old copy": {useOfDB("a", 10)}, "unchanged": original} {
		recorderOf(&stored).adoptCopy(t.Context(), dataDir)
		if len(stored) != 2 || !reflect.DeepEqual(stored, original) {
			t.Errorf("%s: got %+v, want %+v", name, stored, original)
		}
	}
}

func TestAnOutdatedCopyChangesNothing(t *testing.T) {
	t.Parallel()
	restore := Use{Restored: true, Sources: []string{"data"}, Since: atSecond(15)}
	if got := (Uses{useOfDB("b", 20)}).merged(Uses{restore, useOfDB("a", 10)}); !reflect.DeepEqual(got, Uses{useOfDB("b", 20)}) {
		t.Errorf("got %+v", got)
	}
}
