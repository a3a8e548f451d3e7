package client

import (
	"math"
	"slices"
	"strings"
	"sync"

	"skep/api"
)

const (
	// smoothing is the factor of the moving average of observations.
	smoothing = 0.5
	maxWeight = 256
	success   = 10
	failure   = -10
	// bias gives every manager a nonzero chance.
	bias = 0.001
)

// Managers is a weighted list of manager addresses. Weights rise with success and fall with
// failure. The zero value is empty. It is safe for concurrent use.
type Managers struct {
	mu    sync.Mutex
	known map[string]*manager // by address
}

type manager struct {
	nodeID string
	weight int
}

// NewManagers returns a list with equal weights.
func NewManagers(addrs ...string) *Managers {
	m := new(Managers)
	for _, addr := range addrs {
		m.add(addr, "", success)
	}
	return m
}

// Set replaces the list. Known managers keep their weights, and peers without an address
// are skipped. An empty list is ignored, since the node could never reconnect.
func (m *Managers) Set(peers []*api.WeightedPeer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := make(map[string]*manager, len(peers))
	for _, p := range peers {
		addr := p.GetPeer().GetAddr()
		if addr == "" {
			continue
		}
		known, ok := m.known[addr]
		if !ok {
			known = &manager{weight: clampWeight(p.GetWeight())}
		}
		known.nodeID = p.GetPeer().GetNodeId()
		next[addr] = known
	}
	if len(next) > 0 {
		m.known = next
	}
}

// Succeeded records a successful request to addr.
func (m *Managers) Succeeded(addr string) { m.observe(addr, success) }

// Failed records a failed request to addr.
func (m *Managers) Failed(addr string) { m.observe(addr, failure) }

// Pick makes a weighted choice using the random number at, in [0, 1). Addresses in except
// are chosen only if there are no others. ok is false if the list is empty.
func (m *Managers) Pick(at float64, except ...string) (addr string, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	addrs := m.addrs()
	if others := slices.DeleteFunc(slices.Clone(addrs), func(a string) bool { return slices.Contains(except, a) }); len(others) > 0 {
		addrs = others
	}
	if len(addrs) == 0 {
		return "", false
	}
	var total float64
	for _, addr := range addrs {
		total += m.known[addr].chance()
	}
	at *= total
	for _, addr := range addrs {
		if at -= m.known[addr].chance(); at < 0 {
			return addr, true
		}
	}
	return addrs[len(addrs)-1], true
}

// Peers returns the list, sorted by address, in the form that Set accepts.
func (m *Managers) Peers() []*api.WeightedPeer {
	m.mu.Lock()
	defer m.mu.Unlock()
	var peers []*api.WeightedPeer
	for _, addr := range m.addrs() {
		known := m.known[addr]
		peers = append(peers, &api.WeightedPeer{Peer: &api.Peer{NodeId: known.nodeID, Addr: addr}, Weight: int64(known.weight)})
	}
	return peers
}

// String returns the comma-separated addresses.
func (m *Managers) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.addrs(), ", ")
}

func (m *Managers) addrs() []string {
	addrs := make([]string, 0, len(m.known))
	for addr := range m.known {
		addrs = append(addrs, addr)
	}
	slices.Sort(addrs)
	return addrs
}

func (m *Managers) add(addr, nodeID string, weight int) {
	if addr == "" {
		return
	}
	if m.known == nil {
		m.known = make(map[string]*manager)
	}
	m.known[addr] = &manager{nodeID: nodeID, weight: weight}
}

func (m *Managers) observe(addr string, what int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if known := m.known[addr]; known != nil {
		known.weight = clampWeight(int64(math.Ceil(smoothing*float64(what) + (1-smoothing)*float64(known.weight))))
	}
}

func (m *manager) chance() float64 { return float64(max(m.weight, 0)) + bias }

func clampWeight(weight int64) int { return int(min(max(weight, -maxWeight), maxWeight)) }
