package insight

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"sync"
	"time"

	"skep/internal/health/healthreport"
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

func (r *refusals) recent() []healthreport.RefusedNode {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire()
	var nodes []healthreport.RefusedNode
	for _, latest := range r.byNode {
		nodes = append(nodes, healthreport.RefusedNode{Name: cmp.Or(latest.hostname, latest.nodeID), Host: latest.host})
	}
	return nodes
}

func (r *refusals) expire() {
	maps.DeleteFunc(r.byNode, func(_ string, old refusal) bool { return time.Since(old.at) > refusalLifetime })
}
