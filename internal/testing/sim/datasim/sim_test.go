package datasim

import (
	"flag"
	"testing"
)

var (
	seeds = flag.Uint64("seeds", 10, "run `N` seeds")
	first = flag.Uint64("first", 1, "begin with this `SEED`")
	steps = flag.Int("steps", 150, "simulate `N` events per seed")
)

func TestSeeds(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed++ {
		if err := Run(seed, *steps); err != nil {
			t.Errorf("to repeat it: go test ./internal/testing/sim/datasim -run TestSeeds -first %d -seeds 1 -steps %d\n%v",
				seed, *steps, err)
		}
	}
}
