package hostmemory_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"skep/internal/machine/hostmemory"
)

func write(t *testing.T, g *hostmemory.Gauge, name, text string) {
	t.Helper()
	path := filepath.Join(g.Root, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// setMemory takes mebibytes.
func setMemory(t *testing.T, g *hostmemory.Gauge, total, available, freeSwap int) {
	t.Helper()
	write(t, g, "proc/meminfo", fmt.Sprintf("MemTotal:  %d kB\nMemAvailable:  %d kB\nSwapFree:  %d kB\n", total<<10, available<<10, freeSwap<<10))
}

func TestLowMemoryRecoversWellAboveItsThreshold(t *testing.T) {
	t.Parallel()
	g := &hostmemory.Gauge{Root: t.TempDir()}
	if m := g.Measure(time.Now(), nil); m != nil {
		t.Errorf("without /proc: got %v", m)
	}
	for _, step := range []struct {
		total, available, freeSwap, zfs int
		low                             bool
	}{
		{total: 2000, available: 100},
		{total: 2000, available: 99, low: true},
		{total: 2000, available: 199, low: true},
		{total: 2000, available: 200},
		{total: 2000, available: 10, freeSwap: 500},
		{total: 2000, available: 10, zfs: 500},
		{total: 256000, available: 2000},
		{total: 256000, available: 1000, low: true},
	} {
		setMemory(t, g, step.total, step.available, step.freeSwap)
		write(t, g, "proc/spl/kstat/zfs/arcstats", fmt.Sprintf("name type data\nc_min 4 1000\nsize 4 %d\n", step.zfs<<20))
		if m := g.Measure(time.Now(), nil); m.Low != step.low {
			t.Errorf("%+v: got %v", step, m)
		}
	}
}

func TestOnlyKillsForTheWholeMachineCountForAnHour(t *testing.T) {
	t.Parallel()
	const (
		atLimit = "3,900,7000000000,-;Memory cgroup out of memory: Killed process 25 (php) total-vm:1640036kB, anon-rss:65096kB\n"
		overall = "3,901,7200000000,-;Out of memory: Killed process 26 (Web Content) total-vm:1640036kB, anon-rss:65096kB\n"
	)
	g, now := &hostmemory.Gauge{Root: t.TempDir()}, time.Now()
	setMemory(t, g, 2000, 1000, 0)
	write(t, g, "proc/uptime", "7800.00 100.00\n")
	write(t, g, "proc/vmstat", "pgfault 5\noom_kill 1\n")
	write(t, g, "dev/kmsg", atLimit)
	if m := g.Measure(now, nil); m.KilledAt != nil {
		t.Errorf("after a kill at a limit: got %v", m)
	}
	write(t, g, "proc/vmstat", "oom_kill 2\n")
	write(t, g, "dev/kmsg", overall+atLimit)
	if m := g.Measure(now, nil); m.KilledProcess != "Web Content" || !m.KilledAt.AsTime().Equal(now.Add(-10*time.Minute)) {
		t.Errorf("got %v, want a kill 10 minutes ago", m)
	}
	if m := g.Measure(now.Add(50*time.Minute), nil); m.KilledAt != nil {
		t.Errorf("an hour after the kill: got %v", m)
	}
}

func TestLargestContainersInEveryCgroupLayout(t *testing.T) {
	t.Parallel()
	g := &hostmemory.Gauge{Root: t.TempDir()}
	write(t, g, "sys/fs/cgroup/system.slice/docker-a.scope/memory.stat", "anon 10\nfile 9000\nshmem 30\n")
	write(t, g, "sys/fs/cgroup/docker/b/memory.stat", "anon 50\n")
	write(t, g, "sys/fs/cgroup/memory/docker/c/memory.stat", "total_cache 9000\ntotal_rss 20\ntotal_shmem 10\n")
	write(t, g, "sys/fs/cgroup/memory/system.slice/docker-d.scope/memory.stat", "total_rss 5\n")
	containers := map[string]string{"a": "db.1", "b": "web.1", "c": "outsider", "d": "small.1", "e": "gone.1"}
	setMemory(t, g, 2000, 1000, 0)
	if m := g.Measure(time.Now(), containers); len(m.Largest) > 0 {
		t.Errorf("with enough memory: got %v", m)
	}
	setMemory(t, g, 2000, 10, 0)
	var got []string
	for _, c := range g.Measure(time.Now(), containers).Largest {
		got = append(got, fmt.Sprint(c.Name, " ", c.UsedBytes))
	}
	if want := []string{"web.1 50", "db.1 40", "outsider 30"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
