package main

import (
	"bytes"
	"os"
	"testing"
	"time"
)

func TestHowMuchGarbageThereMayBe(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct {
		name            string
		live, allocates uint64
		want            int
	}{
		{"nothing is known yet", 0, 0, 200},
		{"a small heap may double and double again", 10 * mib, mib, 200},
		{"a larger heap may allocate 128 MiB", 128 * mib, mib, 100},
		{"but not without end", 4096 * mib, mib, 30},
		{"a busy process may allocate 128 MiB, however small its heap is", 32 * mib, 20 * mib, 400},
		{"three times a larger heap", 48 * mib, 20 * mib, 300},
		{"up to 192 MiB", 128 * mib, 20 * mib, 150},
		{"and as much as a large heap has", 1024 * mib, 20 * mib, 100},
	} {
		if got := gcFor(c.live, c.allocates, false); got != c.want {
			t.Errorf("%s: got %d %%, want %d %%", c.name, got, c.want)
		}
	}
}

func TestALeaderPutsOffCollectingALargeHeapWhileANewManagerCatchesUp(t *testing.T) {
	t.Parallel()
	for live, want := range map[uint64]int{10 << 20: 200, 128 << 20: 150} {
		if got := gcFor(live, 1<<20, true); got != want {
			t.Errorf("with %d MiB alive: got %d %%, want %d %%", live>>20, got, want)
		}
	}
}

func TestABurstIsOverAfterSomeSeconds(t *testing.T) {
	t.Parallel()
	allocates := pressure(0, 100<<20)
	looks := 0
	for ; allocates >= busyBytes; looks++ {
		allocates = pressure(allocates, 1<<20)
	}
	if took := time.Duration(looks) * gcLook; took < 5*time.Second || took > 15*time.Second {
		t.Errorf("a process that allocated 100 MiB at once counts as busy for %v", took)
	}
}

// Of the parts of memory in /proc/self/smaps those that are to have large pages are flagged "hg".
func TestTheHeapGrowsIntoLargePages(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip("this system has no large pages: ", err)
	}
	takeLargePages()
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(maps, []byte(" hg ")) {
		t.Error("no memory of this process is to have large pages")
	}
}
