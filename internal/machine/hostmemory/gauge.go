package hostmemory

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

const (
	// Memory is low when less than one part in lowDivisor is available, and also less than maxLow bytes.
	lowDivisor, maxLow = 20, 1 << 30
	// KillMemory is how long a machine reports that it has killed a process.
	KillMemory = time.Hour
)

// Gauge measures the memory of a machine. The zero value is ready for use.
type Gauge struct {
	// Root has the directories proc, sys and dev. Empty means "/".
	Root string

	mu  sync.Mutex
	low bool
	// counted is the kernel's count of kills when its log was last read. It includes those at a container's limit.
	counted  uint64
	lastKill kill
}

// Measure describes the memory, or returns nil if the kernel does not. containers has the names of the running
// containers by ID.
func (g *Gauge) Measure(now time.Time, containers map[string]string) *skep.MachineMemory {
	const kibibyte = 1024
	sizes := g.numbers("proc/meminfo")
	available, known := sizes["MemAvailable:"]
	if !known {
		return nil
	}
	m := &skep.MachineMemory{
		TotalBytes:     sizes["MemTotal:"] * kibibyte,
		AvailableBytes: (available+sizes["SwapFree:"])*kibibyte + g.zfsCache(),
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	threshold := min(m.TotalBytes/lowDivisor, maxLow)
	if g.low {
		threshold *= 2
	}
	g.low = m.AvailableBytes < threshold
	m.Low = g.low
	g.findKill(now)
	if now.Sub(g.lastKill.at) < KillMemory {
		m.KilledAt, m.KilledProcess = timestamppb.New(g.lastKill.at), g.lastKill.process
	}
	if m.Low || m.KilledAt != nil {
		m.Largest = g.largest(containers)
	}
	return m
}

// zfsCache returns what ZFS gives up on demand. The kernel counts it as used.
func (g *Gauge) zfsCache() uint64 {
	cache := g.numbers("proc/spl/kstat/zfs/arcstats")
	return cache["size"] - min(cache["c_min"], cache["size"])
}

func (g *Gauge) path(name string) string { return filepath.Join(g.Root, "/", name) }

// numbers reads a file whose lines start with a name and end with its number or with "kB". A missing file has none.
func (g *Gauge) numbers(name string) map[string]uint64 {
	text, _ := os.ReadFile(g.path(name))
	found := map[string]uint64{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(strings.TrimSuffix(line, " kB\n"))
		if len(fields) < 2 {
			continue
		}
		if n, err := strconv.ParseUint(fields[len(fields)-1], 10, 64); err == nil {
			found[fields[0]] = n
		}
	}
	return found
}
