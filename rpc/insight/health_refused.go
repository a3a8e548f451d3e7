package insight

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"skep/api/skep"
)

const (
	// refusalLifetime is how long a node is reported after its last attempt. Agents retry at least
	// every 16 seconds.
	refusalLifetime = time.Minute
	maxRefusals     = 1000
)

// refusal is the latest rejected session of a node that is not a member.
type refusal struct {
	nodeID, hostname, host string
	at                     time.Time // monotonic
}

// refusals holds the recent refusals by node ID. The zero value is ready for use.
type refusals struct {
	mu     sync.Mutex
	byNode map[string]refusal
}

// Refused records that a node which is not a member has asked for a session from addr.
func (s *Server) Refused(nodeID, hostname, addr string) {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	s.refusals.add(refusal{nodeID: nodeID, hostname: fmt.Sprintf("%.64s", hostname), host: addr, at: time.Now()})
}

func (r *refusals) add(latest refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = map[string]refusal{}
	}
	r.expire()
	if _, listed := r.byNode[latest.nodeID]; listed || len(r.byNode) < maxRefusals {
		r.byNode[latest.nodeID] = latest
	}
}

func (r *refusals) recent() []refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire()
	return slices.Collect(maps.Values(r.byNode))
}

func (r *refusals) expire() {
	maps.DeleteFunc(r.byNode, func(_ string, old refusal) bool { return time.Since(old.at) > refusalLifetime })
}

// checkRefused reports nodes that keep asking for a session although they are not members.
func (h *healthCheck) checkRefused() {
	var names []string
	for _, r := range h.refused {
		names = append(names, fmt.Sprintf("%s (%s)", cmp.Or(r.hostname, r.nodeID), r.host))
	}
	slices.Sort(names)
	names = slices.Compact(names) // a swarmd and its engine are one machine
	if len(names) == 0 {
		return
	}
	h.problem(ofSwarm("nodes-refused"),
		skep.Problem_WARNING, "the managers refuse nodes that are not members: "+someNames(names),
		"such a node was removed, or joined after the backup that the swarm was restored from; "+
			"it may still run tasks, which are not counted and may be second copies",
		"on each, run 'swarmctl cluster leave' to stop its tasks ('docker swarm leave' if it has no swarmd), "+
			"then join it again if it belongs in the swarm")
}
