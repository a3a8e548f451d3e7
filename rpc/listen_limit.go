package rpc

import (
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// maxReservedFiles caps the file descriptors that are withheld from clients, which is otherwise
	// half of the limit. A quarter of them is for the other managers' connections, and the rest for
	// the raft log, outgoing connections and tasks.
	maxReservedFiles = 1024
	// connsPerHost is how many connections a host keeps however full the listener is: enough for an
	// engine and a swarmd that each renew a certificate.
	connsPerHost = 4
	// fullWarningInterval is the minimum time between two warnings about the limit.
	fullWarningInterval = time.Minute
)

// LimitConnections returns a listener whose clients cannot use up the process's file descriptors.
//
// At the limit, a new connection replaces the newest one of the host that has the most, or is closed
// if no host has more than its share. Hosts for which isManager is true may use a reserve, and never
// lose a connection.
func LimitConnections(l net.Listener, maxFiles int, isManager func(host string) bool, log *slog.Logger) net.Listener {
	reserved := min(maxFiles/2, maxReservedFiles)
	return &limitedListener{
		Listener: l, limit: maxFiles - reserved, managerReserve: reserved / 4,
		isManager: isManager, log: log, hosts: map[string][]*limitedConn{},
	}
}

type limitedListener struct {
	net.Listener
	limit, managerReserve int
	isManager             func(host string) bool
	log                   *slog.Logger
	warned                time.Time // used only by Accept

	mu    sync.Mutex
	open  int
	hosts map[string][]*limitedConn // oldest first
}

// Accept returns the next connection that is within the limit.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		conn := &limitedConn{Conn: raw, listener: l, host: remoteHost(raw)}
		surplus := l.add(conn)
		if surplus == nil {
			return conn, nil
		}
		_ = surplus.Close()
		if time.Since(l.warned) >= fullWarningInterval {
			l.warned = time.Now()
			l.log.Warn("too many connections, closing some; if the swarm needs them, raise the open file limit of swarmd", "limit", l.limit, "from", surplus.host)
		}
		if surplus != conn {
			return conn, nil
		}
	}
}

// add counts conn and returns the connection to close for it, if any. That may be conn itself.
func (l *limitedListener) add(conn *limitedConn) (surplus *limitedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hosts[conn.host] = append(l.hosts[conn.host], conn)
	if l.open++; l.open <= l.limit || l.open <= l.limit+l.managerReserve && l.isManager(conn.host) {
		return nil
	}
	surplus, most := conn, max(len(l.hosts[conn.host]), connsPerHost)
	for host, conns := range l.hosts {
		if len(conns) > most && !l.isManager(host) {
			surplus, most = conns[len(conns)-1], len(conns)
		}
	}
	return surplus
}

func (l *limitedListener) remove(conn *limitedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	conns := l.hosts[conn.host]
	i := slices.Index(conns, conn)
	if i < 0 {
		return
	}
	l.open--
	if l.hosts[conn.host] = slices.Delete(conns, i, i+1); len(conns) == 1 {
		delete(l.hosts, conn.host)
	}
}

// limitedConn is a connection accepted by a limitedListener.
type limitedConn struct {
	net.Conn
	listener *limitedListener
	host     string
}

// Close closes the connection.
func (c *limitedConn) Close() error {
	c.listener.remove(c)
	return c.Conn.Close()
}

// remoteHost returns the address of the peer without its port.
func remoteHost(conn net.Conn) string {
	addr := conn.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
