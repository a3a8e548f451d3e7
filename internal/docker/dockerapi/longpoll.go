package dockerapi

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"skep/internal/sites/routing"
	"skep/internal/sites/site"
	"skep/store"
)

// Traefik has no way to watch a swarm. If its list of services returns only once something has changed, it learns of
// that at once, and both programs rest in between.

const (
	maxLongPoll = 30 * time.Second
	// longPollMargin is the time that Traefik's timeout must leave for the read that follows a long poll.
	longPollMargin = 10 * time.Second
	// recheckInterval ends a long poll for the rules that depend on time, and if this node has ceased to be a manager.
	recheckInterval = 2 * time.Second
	// restFactor is how much longer a long poll rests than it has taken to compare the routes, so that a busy swarm costs little.
	restFactor = 10
	// maxRest keeps a comparison that has stalled, as on a machine that swaps, from hiding a change for a whole stop delay.
	maxRest           = time.Second
	maxPendingChanges = 1000
)

// connection is what the handler knows about one connection to a socket.
type connection struct {
	// pid is the process at the other end.
	pid int
	// poll is the last one of a Traefik whose polls can be delayed, unless a part of it has failed.
	poll atomic.Pointer[poll]
}

type connectionKey struct{}

// WithConnection returns the context for the requests of one connection from a local process.
func WithConnection(ctx context.Context, pid int) context.Context {
	return context.WithValue(ctx, connectionKey{}, &connection{pid: pid})
}

// connectionOf returns a connection without a past if ctx has none.
func connectionOf(ctx context.Context) *connection {
	if c, known := ctx.Value(connectionKey{}).(*connection); known {
		return c
	}
	return &connection{}
}

func cgroupsOf(pid int) string {
	groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // an unknown process is not delayed
	return string(groups)
}

// isPatient reports whether a connection comes straight from a Traefik task that waits long enough. A relay between
// them, such as a socket proxy, has timeouts of its own.
func (h *Handler) isPatient(s *store.Snapshot, c *connection) bool {
	groups := h.cgroupsOf(c.pid)
	return slices.ContainsFunc(site.PatientProxies(s, maxLongPoll+longPollMargin), func(id string) bool { return strings.Contains(groups, id) })
}

// awaitRouteChange returns once the routes differ from those of the connection's last poll, or after maxLongPoll. The first poll is
// never delayed, because Traefik answers 404 until it returns.
func (h *Handler) awaitRouteChange(ctx context.Context) {
	last, st := connectionOf(ctx).poll.Swap(nil), h.store()
	if last == nil || st == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxLongPoll)
	defer cancel()
	_, changes := st.Subscribe(maxPendingChanges, store.KindKey(store.KindService), store.KindKey(store.KindTask),
		store.KindKey(store.KindNode), store.KindKey(store.KindNetwork), store.KindKey(store.KindResource))
	defer changes.Close()
	for ctx.Err() == nil {
		began := time.Now()
		if h.store() != st || routing.Digest(changes.Resync(), began) != last.digest {
			return
		}
		rested := time.After(min(restFactor*time.Since(began), maxRest))
		select {
		case <-changes.Ready():
		case <-time.After(recheckInterval):
		case <-ctx.Done():
		}
		select { // last, so that it wakes no idle manager
		case <-rested:
		case <-ctx.Done():
		}
	}
}
