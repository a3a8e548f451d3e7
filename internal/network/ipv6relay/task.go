package ipv6relay

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/prometheus/procfs"
)

const (
	// startTimeout is the longest time for which the ports of a created container are refused while the container has
	// not started. An update creates the new container while the old container is still stopping.
	startTimeout = 10 * time.Minute
	// The interval at which a task's sockets are read is a tenth of the task's age, within these limits.
	minLookInterval, maxLookInterval = 100 * time.Millisecond, 30 * time.Second

	tcp = "tcp"
)

// entrance is a port of the machine. Its address is unspecified if it is open on all.
type entrance struct {
	protocol string
	address  netip.AddrPort
}

// port is an entrance that leads to a task.
type port struct {
	entrance
	target uint16
	// isDefault is set if the port is one of state.DefaultPorts. isIPv4Only is set for a default port that is closed to
	// IPv6.
	isDefault, isIPv4Only bool
}

func (p port) mayBeRelayed() bool { return p.protocol == tcp && !p.isIPv4Only }

// listener says how a task listens on a TCP port.
type listener int

const (
	noListener listener = iota
	// onlyIPv4 is reachable only through the engine.
	onlyIPv4
	// anyIPv6 accepts connections to every IPv6 address.
	anyIPv6
)

// task is a container that has ports, and runs or is about to.
type task struct {
	ports []port
	runs  bool
	// pid is a process in its network namespace, or 0.
	pid int
	// since is when the container was created or seen to start.
	since time.Time

	listeners map[uint16]listener
	lookedAt  time.Time
	// isRouted is set once its namespace has the routes for visitors.
	isRouted bool
	// problem says why its visitors cannot be relayed.
	problem error
}

func (t *task) isAbandoned(now time.Time) bool { return !t.runs && now.Sub(t.since) > startTimeout }

// recheckListeners makes watchListeners read the task's sockets again soon. It is called when the task has refused a visitor.
func (t *task) recheckListeners(now time.Time) { t.since, t.isRouted = now, false }

// watchListeners reads the task's sockets if that is due, and returns the time until it is due again. No event says when
// a program begins to listen.
func (t *task) watchListeners(now time.Time) time.Duration {
	isAwaited := func(p port) bool { return p.mayBeRelayed() && (!t.isRouted || t.listeners[p.target] != anyIPv6) }
	if t.pid == 0 || !slices.ContainsFunc(t.ports, isAwaited) {
		return maxLookInterval
	}
	interval := min(max(now.Sub(t.since)/10, minLookInterval), maxLookInterval)
	if rest := interval - now.Sub(t.lookedAt); rest > 0 {
		return rest
	}
	t.lookedAt, t.listeners, t.problem = now, listenersOf(t.pid), nil
	isRelayable := func(p port) bool { return p.mayBeRelayed() && t.listeners[p.target] == anyIPv6 }
	if !t.isRouted && slices.ContainsFunc(t.ports, isRelayable) {
		if err := routeVisitors(t.pid); err != nil {
			t.problem = fmt.Errorf("prepare the network of process %d: %w", t.pid, err)
		}
		t.isRouted = t.problem == nil
	}
	return interval
}

// listenersOf returns the TCP ports on which something listens in the network namespace of a process.
//
//nolint:staticcheck // the tables are deprecated for their cost, which is paid less often as a task ages
func listenersOf(pid int) map[uint16]listener {
	const listening = 0x0a
	listeners := map[uint16]listener{}
	proc, err := procfs.NewFS(fmt.Sprintf("/proc/%d", pid))
	if err != nil { // it has exited
		return listeners
	}
	v4, _ := proc.NetTCP()
	v6, _ := proc.NetTCP6()
	for _, s := range slices.Concat(v4, v6) {
		address, _ := netip.AddrFromSlice(s.LocalAddr)
		if s.St != listening || address.Unmap().IsLoopback() {
			continue
		}
		kind := onlyIPv4
		if address == netip.IPv6Unspecified() {
			kind = anyIPv6
		}
		listeners[uint16(s.LocalPort)] = max(listeners[uint16(s.LocalPort)], kind)
	}
	return listeners
}
