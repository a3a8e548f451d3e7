package raft

import "testing"

// Promotion depends on whether a learner keeps up, not on how many entries it lacks.
func TestLearnerCatchUpRounds(t *testing.T) {
	t.Parallel()
	const limit = 10
	for name, c := range map[string]struct {
		match func(tick int) uint64
		from  int // first tick at which it has caught up; 0 for never
	}{
		"catches up immediately": {func(int) uint64 { return 200 }, 2},
		"catches up slowly":      {func(tick int) uint64 { return min(uint64(tick), 200) }, 201},
		"link too slow":          {func(tick int) uint64 { return uint64(tick) / 4 }, 0},
		"no progress":            {func(int) uint64 { return 0 }, 0},
	} {
		var prev progress
		first := 0
		for tick := 1; tick <= 300; tick++ {
			p := progress{match: c.match(tick), learner: true}
			p.trackCatchUp(prev, 200, tick, limit)
			if p.caughtUp && first == 0 {
				first = tick
			}
			prev = p
		}
		if first != c.from {
			t.Errorf("%s: caught up at tick %d, want %d", name, first, c.from)
		}
	}
}
