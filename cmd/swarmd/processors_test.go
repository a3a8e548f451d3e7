package main

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestHowLongAProcessKeepsAllProcessors(t *testing.T) {
	t.Parallel()
	// When more than one is needed, and when a process that looks each 100 ms has all, in tenths of a second.
	type span struct{ from, to int }
	for _, c := range []struct {
		name   string
		needed []span
		all    []span
	}{
		{"it has them at first", nil, []span{{0, 15}}},
		{"and from when they are needed until a while after", []span{{100, 110}}, []span{{0, 15}, {100, 124}}},
		{"for longer if they are needed again soon", []span{{100, 101}, {120, 121}}, []span{{0, 15}, {100, 115}, {120, 150}}},
		{"and longer", []span{{100, 101}, {120, 121}, {155, 156}}, []span{{0, 15}, {100, 115}, {120, 150}, {155, 215}}},
		{"until they were not for long", []span{{100, 101}, {120, 121}, {300, 301}}, []span{{0, 15}, {100, 115}, {120, 150}, {300, 315}}},
	} {
		at := func(spans []span, i int) bool {
			for _, s := range spans {
				if s.from <= i && i < s.to {
					return true
				}
			}
			return false
		}
		began := time.Now()
		d := demand{last: began, calm: processorCalm}
		for i := range 400 {
			if got := d.lasts(began.Add(time.Duration(i)*processorLook), at(c.needed, i)); got != at(c.all, i) {
				t.Errorf("%s: after %d looks it has all processors: %t", c.name, i, got)
				break
			}
		}
	}
}

// It is not parallel to others: they would be a load, and have one processor for a moment.
func TestAProcessHasTheProcessorsThatItHasUseFor(t *testing.T) {
	all := runtime.GOMAXPROCS(0)
	if all == 1 {
		t.Skip("there is only one processor")
	}
	t.Cleanup(func() { runtime.GOMAXPROCS(all) })
	t.Setenv("GOMAXPROCS", "")
	synctest.Test(t, func(t *testing.T) {
		go useProcessors(t.Context(), func() bool { return false })
		time.Sleep(2*processorCalm + processorLook/2) // between two looks
		if got := runtime.GOMAXPROCS(0); got != 1 {
			t.Errorf("with nothing to do it has %d processors, want 1", got)
		}
		for before := waitedSoFar(); waitedSoFar()-before < 2*crowded*processorLook.Seconds(); {
			var crowd sync.WaitGroup
			for range 100 {
				crowd.Go(func() {
					for range 100 {
						runtime.Gosched()
					}
				})
			}
			crowd.Wait()
		}
		time.Sleep(processorLook)
		synctest.Wait()
		if got := runtime.GOMAXPROCS(0); got == 1 {
			t.Error("with many goroutines that wait for one it has 1 processor, want all")
		}
	})
}

func waitedSoFar() float64 {
	s := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(s)
	return total(s[0].Value.Float64Histogram())
}
