package model_test

import (
	"testing"

	"skep/api"
	"skep/model"
)

// Release 0.13.0 was the first to count restarts apart from forced updates.
func TestStoredFormatOfRestarts(t *testing.T) {
	t.Parallel()
	const original, restarted, forced = 3, 1048579, 4
	for stored, want := range map[uint64]bool{restarted: true, forced: false} {
		if got := model.SameGeneration(&api.TaskSpec{ForceUpdate: original}, &api.TaskSpec{ForceUpdate: stored}); got != want {
			t.Errorf("force_update %d keeps the container's files: %t, want %t", stored, got, want)
		}
	}
}
