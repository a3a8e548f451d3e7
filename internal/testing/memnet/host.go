package memnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"time"
)

const (
	firstEphemeral = 49152
	lastPort       = 65535
	// backlog is the length of the accept queue.
	backlog = 1024
	// dialFirst is the initial SYN retry interval, which doubles each time. dialLimit is the connect
	// timeout. Both match Linux.
	dialFirst = time.Second
	dialLimit = 127 * time.Second
)

// Host is a machine on the network. It is safe for concurrent use.
type Host struct {
	net       *Net
	name      string
	ip        netip.Addr
	up        bool
	listeners map[string]*listener // by "tcp ip:port" or "unix path"
	nextPort  int
	processes map[*Process]bool
	// defaultProcess owns the sockets opened through Host's methods.
	defaultProcess *Process
}

// Process owns sockets on a host. Once killed it has no network access, even if its goroutines keep
// running.
type Process struct {
	host  *Host
	ended bool
}

// Start starts a process.
func (h *Host) Start() *Process {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.start()
}

func (h *Host) start() *Process {
	p := &Process{host: h}
	h.processes[p] = true
	return p
}

// Kill closes the process's listeners and resets its connections, as the kernel would.
func (p *Process) Kill() {
	p.host.net.mu.Lock()
	defer p.host.net.mu.Unlock()
	p.host.end(p, true)
}

// Listen is Host.Listen for this process.
func (p *Process) Listen(network, address string) (net.Listener, error) {
	return p.host.listen(p, network, address)
}

// DialContext is Host.DialContext for this process.
func (p *Process) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return p.host.dial(ctx, p, network, address)
}

// Name returns the hostname, which can be used in dial addresses.
func (h *Host) Name() string { return h.name }

// IP returns the host's address.
func (h *Host) IP() string {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.ip.String()
}

// SetIP changes the host's address. Existing connections fail locally and go silent for the peer.
func (h *Host) SetIP(ip string) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	addr := netip.MustParseAddr(ip)
	if other := h.net.byIP[addr]; other != nil {
		panic("memnet: address " + ip + " is " + other.name + "'s")
	}
	for c := range h.net.conns {
		if c.host == h && c.peer.host != h {
			c.abort(syscall.ENETDOWN, false)
		}
	}
	delete(h.net.byIP, h.ip)
	h.ip = addr
	h.net.byIP[addr] = h
}

// Kill kills all processes of the host, see Process.Kill. The host stays up.
func (h *Host) Kill() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.endAll(true)
}

// PowerOff drops all of the host's sockets. Peers get no reset until it is powered on again.
func (h *Host) PowerOff() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.endAll(false)
	h.net.change(func() { h.up = false }, h.touches)
}

// PowerOn brings the host back, without listeners or connections.
func (h *Host) PowerOn() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.net.change(func() { h.up = true }, h.touches)
}

func (h *Host) touches(d *direction) bool { return d.from.host == h || d.to.host == h }

func (h *Host) endAll(notify bool) {
	for p := range h.processes {
		h.end(p, notify)
	}
	h.defaultProcess = h.start()
}

func (h *Host) end(p *Process, notify bool) {
	p.ended = true
	delete(h.processes, p)
	for _, l := range h.listeners {
		if l.owner == p {
			l.close(notify)
		}
	}
	for c := range h.net.conns {
		if c.owner == p {
			c.abort(net.ErrClosed, notify)
		}
	}
}

// Listen listens on a "tcp" address or a host-local "unix" path. The listener also implements
// SetDeadline.
func (h *Host) Listen(network, address string) (net.Listener, error) {
	return h.listen(nil, network, address)
}

func (h *Host) listen(p *Process, network, address string) (net.Listener, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if p == nil {
		p = h.defaultProcess
	}
	fail := func(err error) (net.Listener, error) {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: textAddr{network, address}, Err: err}
	}
	if !h.up || p.ended {
		return fail(os.NewSyscallError("socket", syscall.ENETDOWN))
	}
	l := &listener{host: h, owner: p}
	switch network {
	case "unix":
		l.addr = &net.UnixAddr{Name: address, Net: network}
	case "tcp", "tcp4":
		addr, err := h.listenAddr(address)
		if err != nil {
			return fail(err)
		}
		l.addr = addr
	default:
		return fail(net.UnknownNetworkError(network))
	}
	l.key = key(l.addr)
	if h.listeners[l.key] != nil {
		return fail(os.NewSyscallError("bind", syscall.EADDRINUSE))
	}
	l.arrived.L = &h.net.mu
	l.deadline.wake = &l.arrived
	h.listeners[l.key] = l
	return l, nil
}

func (h *Host) listenAddr(address string) (*net.TCPAddr, error) {
	host, portText, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.Atoi(portText)
	if err != nil || port < 0 || port > lastPort {
		return nil, &net.AddrError{Err: "invalid port", Addr: address}
	}
	ip := netip.IPv4Unspecified()
	switch host {
	case "", "0.0.0.0", "::":
	case "localhost":
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case h.name:
		ip = h.ip
	default:
		if ip, err = netip.ParseAddr(host); err != nil {
			return nil, err
		}
		if !ip.IsLoopback() && ip != h.ip {
			return nil, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
		}
	}
	if port == 0 {
		port = h.ephemeral()
	}
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, uint16(port))), nil
}

// ephemeral returns a port with no listener.
func (h *Host) ephemeral() int {
	for {
		port := h.nextPort
		if h.nextPort++; h.nextPort > lastPort {
			h.nextPort = firstEphemeral
		}
		if h.listener("tcp", netip.AddrPortFrom(h.ip, uint16(port)).String()) == nil {
			return port
		}
	}
}

// listener returns the listener for a local address, or nil.
func (h *Host) listener(network, address string) *listener {
	if l := h.listeners[network+" "+address]; l != nil || network != "tcp" {
		return l
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil
	}
	return h.listeners["tcp 0.0.0.0:"+port]
}

func key(a net.Addr) string { return a.Network() + " " + a.String() }

// DialContext connects to an address of this or another host, by IP or name, or to a
// unix socket of this host.
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	h.net.mu.Lock()
	defaultProcess := h.defaultProcess
	h.net.mu.Unlock()
	return h.dial(ctx, defaultProcess, network, address)
}

func (h *Host) dial(ctx context.Context, p *Process, network, address string) (net.Conn, error) {
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: textAddr{network, address}, Err: err}
	}
	switch network {
	case "unix", "tcp", "tcp4":
	default:
		return fail(net.UnknownNetworkError(network))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, dialLimit, os.NewSyscallError("connect", syscall.ETIMEDOUT))
	defer cancel()
	backoff := dialFirst
	for {
		if err := ctx.Err(); err != nil {
			return fail(dialError(ctx))
		}
		delay, ok, err := p.request(network, address)
		if err != nil {
			return fail(err)
		}
		if !ok {
			delay, backoff = backoff, 2*backoff
		}
		if !sleep(ctx, delay) {
			return fail(dialError(ctx))
		}
		if !ok {
			continue
		}
		c, err := p.connect(network, address)
		if err != nil {
			return fail(err)
		}
		if c != nil {
			return c, nil
		}
		if !sleep(ctx, backoff) {
			return fail(dialError(ctx))
		}
		backoff *= 2
	}
}

// dialError returns the context's cause, mapping an expired deadline to a net timeout error.
func dialError(ctx context.Context) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, context.DeadlineExceeded) {
		return os.ErrDeadlineExceeded
	}
	return cause
}

func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// target resolves address to a host and a listener address on it.
func (p *Process) target(network, address string) (to *Host, at string, err error) {
	h := p.host
	if !h.up || p.ended {
		return nil, "", os.NewSyscallError("connect", syscall.ENETDOWN)
	}
	if network == "unix" {
		return h, address, nil
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, "", err
	}
	if host == "" || host == "localhost" || host == "0.0.0.0" {
		host = "127.0.0.1"
	}
	if named := h.net.hosts[host]; named != nil {
		return named, net.JoinHostPort(named.ip.String(), port), nil
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return nil, "", &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	if ip.IsLoopback() {
		return h, net.JoinHostPort(host, port), nil
	}
	return h.net.byIP[ip], net.JoinHostPort(host, port), nil
}

// request simulates a SYN. It returns the round-trip time and whether a reply will arrive.
func (p *Process) request(network, address string) (delay time.Duration, answered bool, err error) {
	h := p.host
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	to, _, err := p.target(network, address)
	if err != nil || to == nil || !h.net.open(h, to) {
		return 0, false, err
	}
	there, back := h.net.link(h, to), h.net.link(to, h)
	return there.delay(there.dials) + back.delay(back.dials), true, nil
}

// open reports whether packets pass between two hosts in both directions.
func (n *Net) open(a, b *Host) bool {
	return a.up && b.up && !n.link(a, b).cut && !n.link(b, a).cut
}

// connect establishes the connection. It returns nil, nil if the peer did not respond.
func (p *Process) connect(network, address string) (net.Conn, error) {
	h := p.host
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	to, at, err := p.target(network, address)
	if err != nil || to == nil || !h.net.open(h, to) {
		return nil, err
	}
	if network == "tcp4" {
		network = "tcp"
	}
	l := to.listener(network, at)
	switch {
	case l == nil && network == "unix":
		return nil, os.NewSyscallError("connect", syscall.ENOENT)
	case l == nil:
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	case len(l.waiting) >= backlog:
		return nil, nil
	}
	var local, remote net.Addr
	if network == "unix" {
		local, remote = &net.UnixAddr{Net: network}, l.addr
	} else {
		there := netip.MustParseAddrPort(at)
		ip := h.ip
		if there.Addr().IsLoopback() {
			ip = there.Addr()
		}
		local = net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, uint16(h.ephemeral())))
		remote = net.TCPAddrFromAddrPort(there)
	}
	near, far := h.net.connect(h, to, local, remote)
	near.owner, far.owner = p, l.owner
	l.waiting = append(l.waiting, far)
	l.arrived.Signal()
	return near, nil
}

// textAddr is an unresolved address.
type textAddr struct{ network, address string }

func (a textAddr) Network() string { return a.network }
func (a textAddr) String() string  { return a.address }
