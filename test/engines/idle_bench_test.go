package engines

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// idleSettle outlasts the monitoring period of an update and the engines' cleanup after it.
const idleSettle = 15 * time.Second

// reportIdle prints what the daemons of all swarms use in one shared period of rest, as the mean per
// host. CPU time and writes are scaled to a minute.
func reportIdle(all []comparison, period time.Duration) {
	type daemons struct {
		name   string
		pids   []int
		before usage
	}
	var rows []daemons
	for _, c := range all {
		rows = append(rows,
			daemons{name: "Skep's swarmd", pids: c.skep.swarmds},
			daemons{name: "Skep's dockerd", pids: dockerdPIDs(c.skep.hosts)},
			daemons{name: "stock dockerd", pids: dockerdPIDs(c.stock.hosts)})
	}
	time.Sleep(idleSettle)
	for i := range rows {
		rows[i].before = usageOf(rows[i].pids)
	}
	time.Sleep(period)
	for _, row := range rows {
		now, hosts := usageOf(row.pids), float64(len(row.pids))
		perMinute := func(n int64) float64 { return float64(n) / period.Minutes() / hosts }
		fmt.Printf("managers=%d  idle %-15s %5.1f MiB resident (%4.1f anonymous)  %4.0f ms CPU/min  %4.0f KiB written/min\n",
			len(row.pids), row.name, float64(now.residentKiB)/1024/hosts, float64(now.anonymousKiB)/1024/hosts,
			perMinute(now.cpuNanos-row.before.cpuNanos)/1e6, perMinute(now.writtenBytes-row.before.writtenBytes)/1024)
	}
}

func dockerdPIDs(hosts []*Engine) (pids []int) {
	for _, e := range hosts {
		pids = append(pids, dockerdPID(e))
	}
	return pids
}

// usage is the sum of what some processes hold and have used so far.
type usage struct{ residentKiB, anonymousKiB, cpuNanos, writtenBytes int64 }

func usageOf(pids []int) (u usage) {
	for _, pid := range pids {
		dir := fmt.Sprint("/proc/", pid)
		u.residentKiB += numberAfter(dir+"/status", "VmRSS:")
		u.anonymousKiB += numberAfter(dir+"/status", "RssAnon:")
		u.writtenBytes += numberAfter(dir+"/io", "\nwrite_bytes:")
		u.cpuNanos += cpuNanos(pid)
	}
	return u
}

// numberAfter returns the number that follows label in a file.
func numberAfter(path, label string) int64 {
	_, rest, _ := strings.Cut(string(must(os.ReadFile(path))), label)
	return must(strconv.ParseInt(strings.Fields(rest)[0], 10, 64))
}

// cpuNanos reads the clock that clock_getcpuclockid(3) returns. /proc counts in steps of 10 ms.
func cpuNanos(pid int) int64 {
	const schedulerClock = 2
	var t unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &t)
	return must(t.Nano(), err)
}
