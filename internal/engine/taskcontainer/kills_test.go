package taskcontainer

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
)

func TestOnlyARecentKillExplainsAnExit(t *testing.T) {
	t.Parallel()
	finished := time.Now()
	for name, c := range map[string]struct {
		flagged, want bool
		before        time.Duration // 0 if there was no event
	}{
		"killed by a user":       {},
		"only the flag":          {flagged: true, want: true},
		"only the event":         {before: time.Second, want: true},
		"lost a worker long ago": {flagged: true, before: time.Hour},
	} {
		var kills MemoryKills
		if c.before > 0 {
			kills.latest.Store("c", finished.Add(-c.before))
		}
		exit := &container.State{OOMKilled: c.flagged, FinishedAt: finished.Format(time.RFC3339Nano)}
		if got := kills.Ended(container.InspectResponse{ID: "c", State: exit}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
