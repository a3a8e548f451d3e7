package netchecknode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"skep/api/skep"
	"skep/internal/network/gossipwire"
	"skep/internal/state"
	"skep/model"
)

const (
	// SendTime bounds the sending of one step. It lets a TCP connection survive a lost SYN.
	SendTime = 2500 * time.Millisecond
	// Each packet is sent several times, so that ordinary loss is no fault.
	copies, copyInterval = 3, 150 * time.Millisecond
	// maxRoundTime closes the sockets of a round whose leader has vanished.
	maxRoundTime = time.Minute
	// maxArrived bounds the IDs that a node remembers in a round.
	maxArrived = 4096
	// readSize covers the longest IP header and a marker.
	readSize = 128
)

// Engine is the Docker Engine that a node is paired with.
type Engine interface {
	// Addresses returns where the engine expects gossip, and where it expects overlay traffic.
	Addresses(context.Context) (addr, dataPathAddr string, err error)
	// GossipSocket identifies the socket on the gossip port of this network namespace. It is 0 if there is none.
	GossipSocket() uint64
}

// family is the kind of packets that one socket handles.
type family struct {
	protocol int
	ipv6     bool
}

// round is a node's state during a round.
type round struct {
	number    uint32
	sockets   []socket
	receivers sync.WaitGroup

	mu sync.Mutex
	// arrived holds the source address of each probe that has passed, by ID. A connection has none.
	arrived map[uint32]string
}

// Serve answers the steps of one round until ctx is done. It fails if the engine is not ready or restarts,
// because the probes would then show faults that the network does not have. An error continues a sentence
// about the node.
func Serve(
	ctx context.Context, engine Engine, first *skep.NodeProbe, next <-chan *skep.NodeProbe, reply func(*skep.NodeProbed) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, maxRoundTime)
	defer cancel()
	gossip := engine.GossipSocket()
	if gossip == 0 {
		return fmt.Errorf("its Docker Engine is not listening on port %d", gossipwire.Port)
	}
	r := &round{number: first.GetRound(), arrived: map[uint32]string{}}
	defer r.close()
	node, err := r.start(ctx, engine, first.GetPublishedPorts())
	if err != nil {
		return err
	}
	for answer := (&skep.NodeProbed{Node: node}); ; {
		if engine.GossipSocket() != gossip {
			return errors.New("its Docker Engine restarted during the check")
		}
		if err := reply(answer); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case step := <-next:
			if err := r.send(ctx, step.GetProbes()); err != nil {
				return err
			}
			answer = r.arrivals()
		}
	}
}

// start describes the node and, unless the round has no probes, begins to listen.
func (r *round) start(ctx context.Context, engine Engine, published []string) (*skep.ProbedNode, error) {
	closed, err := closedPorts(published)
	if err != nil {
		return nil, fmt.Errorf("its swarmd failed to list the open ports: %w", err)
	}
	node := &skep.ProbedNode{ClosedPorts: withoutForwarded(ctx, closed)}
	if r.number == 0 {
		return node, nil
	}
	if node.Addr, node.DataPathAddr, err = engine.Addresses(ctx); err != nil {
		return nil, err
	}
	gossip, _ := netip.ParseAddr(node.Addr) // the leader rejects an invalid address
	data, _ := netip.ParseAddr(node.DataPathAddr)
	for _, f := range slices.Compact([]family{
		{protocolUDP, gossip.Is6()}, {protocolUDP, data.Is6()}, {protocolESP, data.Is6()},
	}) {
		s, err := openSocket(f, r.number)
		if err != nil {
			return nil, err
		}
		r.sockets = append(r.sockets, s)
		r.receivers.Go(func() { r.receive(s) })
	}
	return node, nil
}

func (r *round) close() {
	for _, s := range r.sockets {
		_ = s.Close() // this only ends the receiver
	}
	r.receivers.Wait()
}

// receive records the probes that arrive until s is closed.
func (r *round) receive(s socket) {
	packet := make([]byte, readSize)
	for {
		n, from, err := s.ReadFromIP(packet) // without the IP header
		if err != nil {
			return
		}
		if id, ok := probeID(s.protocol, r.number, packet[:n]); ok {
			r.record(id, from.IP.String())
		}
	}
}

func (r *round) record(id uint32, source string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.arrived) < maxArrived {
		r.arrived[id] = source
	}
}

func (r *round) arrivals() *skep.NodeProbed {
	r.mu.Lock()
	defer r.mu.Unlock()
	sources := maps.Clone(r.arrived)
	maps.DeleteFunc(sources, func(_ uint32, source string) bool { return source == "" })
	return &skep.NodeProbed{Arrived: slices.Sorted(maps.Keys(r.arrived)), Sources: sources}
}

// send sends the probes of a step. Each destination has its own socket, because the packets for a host that
// does not answer ARP would fill a shared buffer.
func (r *round) send(ctx context.Context, probes []*skep.Probe) error {
	type destination struct {
		addr      netip.Addr
		protocol  int
		encrypted bool
	}
	packets, connections := map[destination][]*skep.Probe{}, map[*skep.Probe]netip.AddrPort{}
	for _, p := range probes {
		addr, err := netip.ParseAddr(p.GetAddr())
		if err != nil || p.GetSize() > state.MaxMTU {
			return model.Errorf(model.Invalid, "probe %d has an invalid address or size", p.GetId())
		}
		switch p.GetChannel() {
		case skep.Channel_CHANNEL_GOSSIP_TCP:
			connections[p] = netip.AddrPortFrom(addr, uint16(p.GetPort()))
		case skep.Channel_CHANNEL_GOSSIP_UDP, skep.Channel_CHANNEL_DATA, skep.Channel_CHANNEL_ESP:
			to := destination{addr, protocolOf(p), p.GetEncrypted()}
			packets[to] = append(packets[to], p)
		default:
			return model.Errorf(model.Unimplemented, "its swarmd does not know this probe: upgrade it")
		}
	}
	var sending sync.WaitGroup
	for p, to := range connections {
		sending.Go(func() { r.connect(ctx, p, to) })
	}
	failures := make([]error, len(packets))
	for i, to := range slices.Collect(maps.Keys(packets)) {
		sending.Go(func() { failures[i] = r.sendPackets(ctx, family{to.protocol, to.addr.Is6()}, to.addr, packets[to]) })
	}
	sending.Wait()
	for _, err := range failures {
		if err != nil {
			return err
		}
	}
	return nil
}

// connect opens a connection and closes it without data, which an engine does not log.
func (r *round) connect(ctx context.Context, p *skep.Probe, to netip.AddrPort) {
	dialer := net.Dialer{Timeout: SendTime}
	if p.GetEncrypted() {
		dialer.Control = func(_, _ string, conn syscall.RawConn) error { return useTunnel(conn) }
	}
	if conn, err := dialer.DialContext(ctx, "tcp", to.String()); err == nil {
		conn.Close()
		r.record(p.GetId(), "")
	}
}

func (r *round) sendPackets(ctx context.Context, f family, to netip.Addr, probes []*skep.Probe) error {
	s, err := openSocket(f, 0)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	if probes[0].GetEncrypted() { // they have the same destination
		if err := s.useTunnel(); err != nil {
			return err
		}
	}
	if err := s.SetWriteDeadline(time.Now().Add(SendTime)); err != nil {
		return err
	}
	for range copies {
		for _, p := range probes {
			if err := s.allowFragments(p.GetMayFragment()); err != nil {
				return err
			}
			// A packet that this host's firewall, routes or MTU stop is lost like any other.
			_, _ = s.WriteToIP(packetOf(r.number, p, to), &net.IPAddr{IP: to.AsSlice()})
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(copyInterval):
		}
	}
	return nil
}
