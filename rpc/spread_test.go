package rpc

import (
	"fmt"
	"testing"
	"time"
)

func TestSpreadGrowsWithStreamCount(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		streams     int
		least, most time.Duration
	}{
		{0, spreadPerStream, 2 * spreadPerStream},
		{1, spreadPerStream, 2 * spreadPerStream},
		{100, spreadOffset, spreadOffset + 100*spreadPerStream},
		{1_000_000, spreadOffset, spreadOffset + maxSpread},
	} {
		longest := time.Duration(0)
		for i := range 1000 {
			stays := Spread(fmt.Sprint("n", i), c.streams)
			if stays < c.least || stays >= c.most {
				t.Fatalf("one of %d stays for %s, want at least %s and less than %s", c.streams, stays, c.least, c.most)
			}
			longest = max(longest, stays)
		}
		if longest < (c.least+c.most)/2 {
			t.Errorf("of %d streams the last ends after %s, want them to spread from %s to %s", c.streams, longest, c.least, c.most)
		}
	}
}
