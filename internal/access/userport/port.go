package userport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skep/internal/access/remote"
	"skep/internal/access/users"
)

const (
	// These limit the handshakes in progress.
	maxHandshakes, maxHandshakesPerHost = 256, 32
	handshakeTimeout                    = 10 * time.Second
	// acceptPause is the delay after a failure to accept, as when file descriptors run out.
	acceptPause = 100 * time.Millisecond
)

// Config configures a Port. Only Names is optional.
type Config struct {
	Listener net.Listener
	// Names are the host names and addresses that the certificate covers, besides the advertised
	// address and the one at which a connection arrives.
	Names []string
	Now   func() time.Time
	Log   *slog.Logger
}

// Port is the user port of a node. It refuses connections except while Serve runs.
type Port struct {
	cfg     Config
	serving atomic.Pointer[serving]

	mu         sync.Mutex
	handshakes []string // the host of each one in progress
}

// New returns a port. The caller must call Run.
func New(cfg Config) *Port { return &Port{cfg: cfg} }

// Run accepts connections until ctx is canceled, and then closes them and the listener.
func (p *Port) Run(ctx context.Context) {
	var conns sync.WaitGroup
	defer conns.Wait()
	defer p.cfg.Listener.Close()
	defer context.AfterFunc(ctx, func() { p.cfg.Listener.Close() })()
	for ctx.Err() == nil {
		raw, err := p.cfg.Listener.Accept()
		if err != nil {
			select {
			case <-time.After(acceptPause):
			case <-ctx.Done():
			}
			continue
		}
		host := hostOf(raw.RemoteAddr().String())
		if !p.beginHandshake(host) {
			p.cfg.Log.WarnContext(ctx, "refusing connections to the user port: too many handshakes are in progress",
				slog.String("from", host))
			refuse(raw, remote.RefusalBusy)
			continue
		}
		conns.Go(func() {
			defer raw.Close()
			s, err := p.handshake(ctx, raw)
			p.endHandshake(host)
			if err != nil {
				p.cfg.Log.DebugContext(ctx, "a handshake on the user port failed", slog.String("from", host),
					slog.Any("error", err))
				return
			}
			s.run()
			raw.Close()
			s.recording.Wait()
		})
	}
}

func (p *Port) beginHandshake(host string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	fromHost := 0
	for _, other := range p.handshakes {
		if other == host {
			fromHost++
		}
	}
	if len(p.handshakes) == maxHandshakes || fromHost == maxHandshakesPerHost {
		return false
	}
	p.handshakes = append(p.handshakes, host)
	return true
}

func (p *Port) endHandshake(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.handshakes, host)
	p.handshakes = slices.Delete(p.handshakes, i, i+1)
}

// refuse sends one line and closes conn. The line fits in the send buffer, so this does not block.
func refuse(conn net.Conn, line string) {
	fmt.Fprintln(conn, line)
	conn.Close()
}

func (p *Port) handshake(ctx context.Context, raw net.Conn) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	m := p.serving.Load()
	if m == nil {
		refuse(raw, remote.RefusalNotManager)
		return nil, errors.New("this node is not a running manager")
	}
	authority, err := users.AuthorityOf(m.Store.Read())
	if errors.Is(err, users.ErrNoAuthority) { // the first user may have been created just now
		if err := m.catchUp(ctx); err != nil {
			refuse(raw, remote.RefusalNotManager)
			return nil, err
		}
		if authority, err = users.AuthorityOf(m.Store.Read()); errors.Is(err, users.ErrNoAuthority) {
			refuse(raw, remote.RefusalNoUsers)
		}
	}
	if err != nil {
		return nil, err
	}
	hosts := append([]string{hostOf(raw.LocalAddr().String()), hostOf(m.Advertised)}, p.cfg.Names...)
	if net.ParseIP(hosts[0]).IsLoopback() {
		hosts = append(hosts, "localhost")
	}
	slices.Sort(hosts)
	config := authority.ServerConfig(slices.Compact(hosts), p.cfg.Now)
	config.NextProtos = []string{"http/1.1", grpcProtocol} // in order of preference
	conn := tls.Server(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	return newSession(conn, m, p.cfg.Now), nil
}

// hostOf returns the host of "host:port", without the zone of an IPv6 address.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	host, _, _ = strings.Cut(host, "%")
	return host
}
