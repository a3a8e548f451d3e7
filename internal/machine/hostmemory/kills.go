package hostmemory

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// machineKill matches the kernel's record of a kill, with the microseconds since boot and the name of the process.
// That of a kill at a container's limit starts with "Memory cgroup out of memory".
var machineKill = regexp.MustCompile(`(?m)^3,\d+,(\d+),[^;\n]*;Out of memory[^:\n]*: Kill(?:ed)? process \d+ \(([ -~]{1,64}?)\) `)

// kill is a process that the kernel has killed because the whole machine was out of memory.
type kill struct {
	at      time.Time
	process string
}

// findKill updates lastKill. Only the kernel's log tells why a process was killed, and it is read only after a kill.
func (g *Gauge) findKill(now time.Time) {
	count := g.numbers("proc/vmstat")["oom_kill"]
	if count == g.counted {
		return
	}
	g.counted = count
	records := machineKill.FindAllStringSubmatch(readLog(g.path("dev/kmsg")), -1)
	if len(records) == 0 {
		return
	}
	last := records[len(records)-1]
	text, _ := os.ReadFile(g.path("proc/uptime"))
	seconds, _, _ := strings.Cut(string(text), " ")
	uptime, errUptime := time.ParseDuration(seconds + "s")
	microseconds, err := strconv.ParseInt(last[1], 10, 64)
	if err != nil || errUptime != nil {
		return
	}
	age := max(uptime-time.Duration(microseconds)*time.Microsecond, 0)
	g.lastKill = kill{at: now.Add(-age), process: last[2]}
}

// readLog returns the records that the kernel still has. It cannot use an os.File, which would wait for the next one.
func readLog(path string) string {
	const maxRecord = 8 << 10
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer func() { _ = unix.Close(fd) }()
	var log strings.Builder
	record := make([]byte, maxRecord)
	for {
		n, err := unix.Read(fd, record)
		if errors.Is(err, unix.EPIPE) { // the kernel has overwritten the next record
			continue
		}
		if n <= 0 {
			return log.String()
		}
		log.Write(record[:n])
	}
}
