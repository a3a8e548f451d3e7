package main

import (
	"context"
	"os"
	"runtime"
	"runtime/metrics"
	"time"

	"skep/processors"
)

// A process that does one thing after the other is faster with one processor. For a goroutine that
// becomes ready Go wakes a thread that could run it on another one; mostly it finds nothing to do, and has
// interrupted who had. A client that writes alone waits a fifth longer for that.
//
// So a process has one processor until one goroutine always waits for it, on average, and from then on all, until
// fewer have waited for processorCalm. If it needed them again soon after that, it keeps them for twice as long the next time.
const (
	processorLook  = 100 * time.Millisecond
	processorCalm  = 1500 * time.Millisecond
	processorsMost = time.Minute // that it keeps them without need

	// crowded is how long goroutines wait for a processor, all together, as a part of the time that
	// passes, where one is too few: one always waits. Go notes one wait in eight. A client that writes
	// alone causes half of that, 64 clients ten times as much.
	crowded = 1.0 / 8
	// A process with a larger heap keeps all: Go lets nobody change their number while garbage is collected,
	// which takes the longer the more there is, and with one processor most of all.
	calmHeap = 64 << 20
)

// demand knows when more than one processor was needed.
type demand struct {
	last time.Time
	calm time.Duration // for how long none must have been before one is enough
}

// lasts takes in whether more than one is needed now, and reports whether the process is to have all.
func (d *demand) lasts(now time.Time, needed bool) bool {
	quiet := now.Sub(d.last)
	if !needed {
		return quiet < d.calm
	}
	switch {
	case quiet >= 2*d.calm:
		d.calm = processorCalm
	case quiet >= d.calm:
		d.calm = min(2*d.calm, processorsMost)
	}
	d.last = now
	return true
}

// useProcessors gives the process as many processors as it has use for until ctx ends, and then all.
// GOMAXPROCS overrides it.
//
// A manager that leads no others keeps its one processor while its disk syncs, if that is quick: it has no entries to
// send meanwhile, and to give it away and get it back is a tenth of a write.
func useProcessors(ctx context.Context, onlySyncs func() bool) {
	if os.Getenv("GOMAXPROCS") != "" || runtime.GOMAXPROCS(0) == 1 {
		return
	}
	defer runtime.SetDefaultGOMAXPROCS()
	defer processors.SetWideSlack(false)
	ticker := time.NewTicker(processorLook)
	defer ticker.Stop()
	state := []metrics.Sample{{Name: "/sched/latencies:seconds"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(state)
	waited := total(state[0].Value.Float64Histogram())
	looked := time.Now()
	d, all, wide := demand{last: looked, calm: processorCalm}, true, false
	for {
		select {
		case <-ticker.C:
			metrics.Read(state)
			now, before := time.Now(), waited
			passed := max(now.Sub(looked), processorLook) // more, if this look had to wait
			waited = total(state[0].Value.Float64Histogram())
			needed := waited-before >= crowded*passed.Seconds() || state[1].Value.Uint64() >= calmHeap
			looked = now
			lasts := d.lasts(now, needed)
			switch { // either stops the world for a moment
			case lasts && !all:
				runtime.SetDefaultGOMAXPROCS()
			case !lasts && all:
				runtime.GOMAXPROCS(1)
			}
			all = lasts
			if want := !all && onlySyncs(); want != wide {
				wide = want
				processors.SetWideSlack(wide)
			}
		case <-ctx.Done():
			return
		}
	}
}

// total returns about what the values in h add up to, which are not negative.
func total(h *metrics.Float64Histogram) float64 {
	sum := 0.0
	for i, n := range h.Counts[1:] {
		sum += float64(n) * h.Buckets[i+1]
	}
	return sum
}
