package memnet

import (
	"hash/fnv"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

const (
	// DefaultWindow is the maximum number of unread bytes in one direction.
	DefaultWindow = 256 << 10
	// minRetransmit and maxRetransmit bound the retransmission timeout, as on Linux.
	minRetransmit = 200 * time.Millisecond
	maxRetransmit = 120 * time.Second
)

// Link describes one direction between two hosts. The zero value delivers instantly.
type Link struct {
	Latency time.Duration
	Jitter  time.Duration // maximum uniformly random delay added to each write
	// Loss is the probability, in [0, 1), that a write is retransmitted, which delays it and later writes.
	Loss float64
	// Bandwidth is in bytes per second and shared by all connections. Zero means unlimited.
	Bandwidth int
}

// Net is a simulated network. Create it with New inside the bubble that uses it.
type Net struct {
	seed   uint64
	window int

	// mu guards all hosts, links, listeners and connections. It is never held while blocking.
	mu    sync.Mutex
	hosts map[string]*Host
	byIP  map[netip.Addr]*Host
	links map[pair]*link
	base  Link
	lost  map[pair]bool // (client, server) pairs whose responses are dropped
	conns map[*conn]struct{}
}

type pair struct{ from, to *Host }

// link is one direction between two hosts.
type link struct {
	Link
	cut    bool
	freeAt time.Time // when a bandwidth-limited link becomes idle
	opened uint64    // connections so far
	dials  *rand.Rand
}

// New returns a network with no hosts.
func New(seed uint64) *Net {
	return &Net{
		seed: seed, window: DefaultWindow,
		hosts: make(map[string]*Host), byIP: make(map[netip.Addr]*Host), links: make(map[pair]*link),
		lost: make(map[pair]bool), conns: make(map[*conn]struct{}),
	}
}

// SetWindow sets the window size for new connections.
func (n *Net) SetWindow(bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.window = bytes
}

// AddHost adds a running host. It panics if the name or address is taken, or the address is invalid.
func (n *Net) AddHost(name, ip string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	addr := netip.MustParseAddr(ip)
	if n.hosts[name] != nil || n.byIP[addr] != nil {
		panic("memnet: host " + name + " or address " + ip + " already exists")
	}
	h := &Host{net: n, name: name, ip: addr, up: true, listeners: make(map[string]*listener), nextPort: firstEphemeral, processes: make(map[*Process]bool)}
	h.defaultProcess = h.start()
	n.hosts[name], n.byIP[addr] = h, h
	return h
}

// Host returns the named host. It panics if there is none.
func (n *Net) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.host(name)
}

func (n *Net) host(name string) *Host {
	h := n.hosts[name]
	if h == nil {
		panic("memnet: unknown host " + name)
	}
	return h
}

// link returns one direction between two hosts. Loopback links are never delayed or cut.
func (n *Net) link(from, to *Host) *link {
	key := pair{from, to}
	l := n.links[key]
	if l == nil {
		l = &link{dials: n.generator(from, to, 0)}
		if from != to {
			l.Link = n.base
		}
		n.links[key] = l
	}
	return l
}

func (n *Net) generator(from, to *Host, number uint64) *rand.Rand {
	h := fnv.New64a()
	_, _ = h.Write([]byte(from.name + "\x00" + to.name)) // a hash never fails
	return rand.New(rand.NewPCG(n.seed^h.Sum64(), number))
}

// SetLinks configures all current and future links between different hosts.
func (n *Net) SetLinks(l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.base = l
	for key, known := range n.links {
		if key.from != key.to {
			known.Link = l
		}
	}
}

// SetLink configures the link from one host to another.
func (n *Net) SetLink(from, to string, l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.link(n.host(from), n.host(to)).Link = l
}

// Cut silently blocks traffic in one direction.
func (n *Net) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.setCut(n.host(from), n.host(to), true)
}

// Mend undoes Cut.
func (n *Net) Mend(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.setCut(n.host(from), n.host(to), false)
}

// Partition cuts all links between groups and restores all links within each group. Hosts in no group
// are unaffected.
func (n *Net) Partition(groups ...[]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, group := range groups {
		for j, other := range groups {
			for _, from := range group {
				for _, to := range other {
					if from != to {
						n.setCut(n.host(from), n.host(to), i != j)
					}
				}
			}
		}
	}
}

// Isolate cuts all links to and from a host.
func (n *Net) Isolate(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.host(name)
	for _, other := range n.hosts {
		if other != h {
			n.setCut(h, other, true)
			n.setCut(other, h, true)
		}
	}
}

// Heal undoes every Cut and DropAnswers. Link settings are unchanged.
func (n *Net) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for key := range n.links {
		n.setCut(key.from, key.to, false)
	}
	for key := range n.lost {
		n.restore(key)
	}
}

func (n *Net) setCut(from, to *Host, cut bool) {
	l := n.link(from, to)
	if from == to || l.cut == cut {
		return
	}
	n.change(func() { l.cut = cut }, func(d *direction) bool {
		return d.from.host == from && d.to.host == to || d.from.host == to && d.to.host == from
	})
}

// change runs f, which may block or unblock the directions selected by touched.
func (n *Net) change(f func(), touched func(*direction) bool) {
	var affected []*direction
	for c := range n.conns {
		if touched(&c.out) {
			c.out.deliverDue()
			affected = append(affected, &c.out)
		}
	}
	f()
	for _, d := range affected {
		d.changed()
	}
}

// DropAnswers drops server-to-client traffic on all current and future connections dialed by client.
// Requests still arrive.
func (n *Net) DropAnswers(client, server string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	key := pair{n.host(client), n.host(server)}
	n.change(func() { n.lost[key] = true }, responseFilter(key))
}

// RestoreAnswers undoes DropAnswers. Connections that lost responses are reset.
func (n *Net) RestoreAnswers(client, server string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.restore(pair{n.host(client), n.host(server)})
}

func (n *Net) restore(key pair) {
	if !n.lost[key] {
		return
	}
	missed := responseFilter(key)
	for c := range n.conns {
		if missed(&c.out) && len(c.out.inFlight) > 0 {
			c.out.inFlight = nil
			c.peer.reset()
			c.reset()
		}
	}
	n.change(func() { delete(n.lost, key) }, missed)
}

// responseFilter matches the server-to-client directions of a pair.
func responseFilter(key pair) func(*direction) bool {
	return func(d *direction) bool {
		return d.to.dialer && d.to.host == key.from && d.from.host == key.to
	}
}

// Reset immediately resets both ends of all connections between two hosts.
func (n *Net) Reset(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	one, two := n.host(a), n.host(b)
	for c := range n.conns {
		if c.host == one && c.peer.host == two || c.host == two && c.peer.host == one {
			c.reset()
		}
	}
}

// Open returns the number of open connection endpoints.
func (n *Net) Open() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	open := 0
	for c := range n.conns {
		if !c.dead {
			open++
		}
	}
	return open
}
