package restic

import (
	"context"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
)

func TestOnlyResticGetsTheLowestPriority(t *testing.T) {
	// It prints the distinct niceness values of its parent's threads.
	fakeProgram(t, "0.19.0", `until [ "$(nice)" = 19 ]; do sleep 0.01; done; cut -d' ' -f19 /proc/$PPID/task/*/stat 2>/dev/null | sort -u`)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := Repository{BackupRepository: &skep.BackupRepository{}}.output(ctx, "snapshots")
	if err != nil || len(strings.Fields(string(out))) != 1 {
		t.Errorf("got %q and %v, want the same niceness for all threads", out, err)
	}
}
