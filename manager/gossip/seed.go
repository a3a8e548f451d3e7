package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"skep/api"
	"skep/internal/network/gossipwire"
)

const (
	// Port is the engines' gossip port, on TCP and UDP.
	Port = gossipwire.Port
	// Subsystem identifies the gossip keys among the cluster's network keys.
	Subsystem = gossipwire.Subsystem

	// retryInterval is the time between attempts to listen or to join missing peers.
	retryInterval = 30 * time.Second
	// peerTimeout bounds an exchange with a peer, which also delays shutdown.
	peerTimeout = 3 * time.Second
	// leaveTimeout bounds the leave broadcast on shutdown.
	leaveTimeout = 500 * time.Millisecond
)

// Config configures a Seed. Port, Engines and Log are optional.
type Config struct {
	// Name is the member name. It must be unique and stable across restarts, like a node
	// ID.
	Name string
	// Host is the manager's advertised address. The seed listens on it, or on all
	// interfaces if it is not a local address.
	Host string
	// Port is the port of the seed and its peers. It defaults to the constant Port.
	Port int
	// Peers returns the addresses of engines and other managers. They need not be
	// reachable.
	Peers func() []string
	// Engines, if set, returns the addresses of all engines in the swarm, including those
	// that are down. It makes the seed yield the port to local engines: the seed only
	// listens while there are engines and none is on this machine, and Run returns if it
	// finds the port in use. Call ContactPeers when the addresses change.
	Engines func() []string
	// Log may be nil.
	Log *slog.Logger
}

// Seed lets engines find each other. Create it with New.
type Seed struct {
	cfg   Config
	relay *relay

	mu      sync.Mutex
	keys    [][]byte      // primary key first
	changed chan struct{} // closed when the keys or peers change
	members *memberlist.Memberlist

	replies sync.WaitGroup
}

// New returns a seed. It listens once Run and SetKeys have been called.
func New(cfg Config) *Seed {
	cfg.Port = cmp.Or(cfg.Port, Port)
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return &Seed{cfg: cfg, relay: newRelay(cfg.Name), changed: make(chan struct{})}
}

// SetKeys installs the gossip keys among keys. If there are none, the current keys
// stay.
func (s *Seed) SetKeys(keys []*api.EncryptionKey) {
	next := gossipwire.Keyring(keys)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(next) == 0 || slices.EqualFunc(s.keys, next, func(a, b []byte) bool { return string(a) == string(b) }) {
		return
	}
	s.keys = next
	s.wake()
}

// ContactPeers makes the seed contact missing peers immediately.
func (s *Seed) ContactPeers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wake()
}

func (s *Seed) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// Run runs the seed until ctx is canceled. It retries after errors and does not log
// repeats.
func (s *Seed) Run(ctx context.Context) {
	lastErr := ""
	for ctx.Err() == nil {
		keys, changed := s.state()
		if len(keys) > 0 && s.needed() {
			err := s.join(ctx, keys)
			if err != nil && err.Error() != lastErr {
				lastErr = err.Error()
				s.logError(err)
			}
			if s.cfg.Engines != nil && errors.Is(err, syscall.EADDRINUSE) {
				return // a retry would take the port while its owner restarts
			}
		}
		await(ctx, retryInterval, changed)
	}
}

func (s *Seed) logError(err error) {
	if errors.Is(err, syscall.EADDRINUSE) {
		s.cfg.Log.Info("gossip port is in use; assuming that a local engine serves it",
			"host", s.cfg.Host, "port", s.cfg.Port)
		return
	}
	s.cfg.Log.Warn("gossip seed failed, so engines cannot discover each other through this manager; retrying",
		"host", s.cfg.Host, "port", s.cfg.Port, "error", err)
}

func (s *Seed) state() (keys [][]byte, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys, s.changed
}

// join takes part in the gossip cluster until ctx is canceled or the seed is not needed.
func (s *Seed) join(ctx context.Context, keys [][]byte) error {
	keyring, err := memberlist.NewKeyring(keys, keys[0])
	if err != nil {
		return fmt.Errorf("use the swarm's gossip keys: %w", err)
	}
	cfg := memberlist.DefaultLANConfig()
	host, bind, err := s.addresses()
	if err != nil {
		return fmt.Errorf("listen for engines: %w", err)
	}
	cfg.Name, cfg.BindAddr, cfg.AdvertiseAddr = s.cfg.Name, bind, host
	cfg.BindPort, cfg.AdvertisePort = s.cfg.Port, s.cfg.Port
	cfg.Keyring = keyring
	cfg.Delegate = delegate{s}
	cfg.TCPTimeout = peerTimeout
	cfg.Logger = log.New(logWriter{s.cfg.Log}, "", 0)
	members, err := memberlist.Create(cfg)
	if err != nil {
		return fmt.Errorf("listen for engines: %w", err)
	}
	s.setMembers(members)
	defer s.replies.Wait()
	// Shut down from another goroutine, so that a slow peer cannot delay releasing the port.
	ctx, stop := context.WithCancel(ctx)
	var closer sync.WaitGroup
	defer closer.Wait()
	defer stop()
	closer.Go(func() {
		s.awaitUnneeded(ctx)
		stop()
		_ = members.Leave(leaveTimeout) // peers that miss the broadcast detect the failure
		s.setMembers(nil)
		_ = members.Shutdown()
	})
	for ctx.Err() == nil {
		keys, changed := s.state()
		if err := rotateKeyring(keyring, keys); err != nil {
			return err
		}
		s.relay.prune(names(members))
		s.joinPeers(ctx, members, changed)
		await(ctx, retryInterval, changed)
	}
	return nil
}

// addresses returns the advertise and bind addresses, which differ behind NAT. It tries
// to listen itself because memberlist does not wrap the errors it returns.
func (s *Seed) addresses() (known, bind string, err error) {
	ip, err := net.ResolveIPAddr("ip", s.cfg.Host)
	if err != nil {
		return "", "", err
	}
	for _, at := range []string{ip.String(), net.IPv4zero.String()} {
		l, failed := net.Listen("tcp", net.JoinHostPort(at, strconv.Itoa(s.cfg.Port)))
		if failed == nil {
			return ip.String(), at, l.Close()
		}
		if err = failed; !errors.Is(err, syscall.EADDRNOTAVAIL) {
			break
		}
	}
	return "", "", err
}

func (s *Seed) setMembers(m *memberlist.Memberlist) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members = m
}

// rotateKeyring updates ring to keys: it adds new keys, switches the primary, and then
// removes old keys.
func rotateKeyring(ring *memberlist.Keyring, keys [][]byte) error {
	for _, k := range keys {
		if err := ring.AddKey(k); err != nil {
			return fmt.Errorf("add a gossip key: %w", err)
		}
	}
	if err := ring.UseKey(keys[0]); err != nil {
		return fmt.Errorf("use a gossip key: %w", err)
	}
	for _, old := range slices.Clone(ring.GetKeys()) {
		if !slices.ContainsFunc(keys, func(k []byte) bool { return string(k) == string(old) }) {
			if err := ring.RemoveKey(old); err != nil {
				return fmt.Errorf("remove a gossip key: %w", err)
			}
		}
	}
	return nil
}

// joinPeers contacts the peers that are not members yet, because engines are slow to
// rediscover a restarted manager. It returns early if changed is closed.
func (s *Seed) joinPeers(ctx context.Context, members *memberlist.Memberlist, changed <-chan struct{}) {
	known := map[string]bool{s.cfg.Host: true}
	for _, m := range members.Members() {
		known[m.Addr.String()] = true
	}
	var missing []string
	for _, host := range s.cfg.Peers() {
		if !known[host] {
			known[host] = true
			missing = append(missing, net.JoinHostPort(host, strconv.Itoa(s.cfg.Port)))
		}
	}
	if len(missing) > 1 {
		missing = append(missing, missing[0]) // so that the first peer learns the networks of the others
	}
	for _, peer := range missing {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			return
		default:
		}
		if _, err := members.Join([]string{peer}); err != nil {
			s.cfg.Log.Debug("failed to join a gossip peer", "error", err)
		}
	}
}

func names(members *memberlist.Memberlist) map[string]bool {
	names := map[string]bool{}
	for _, m := range members.Members() {
		names[m.Name] = true
	}
	return names
}

// await waits until d has passed, c is closed or ctx is canceled.
func await(ctx context.Context, d time.Duration, c <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c:
	case <-ctx.Done():
	}
}

// delegate adapts the relay to memberlist.Delegate.
type delegate struct{ *Seed }

func (d delegate) NodeMeta(int) []byte               { return nil }
func (d delegate) GetBroadcasts(int, int) [][]byte   { return nil }
func (d delegate) LocalState(bool) []byte            { return d.relay.state() }
func (d delegate) MergeRemoteState(b []byte, _ bool) { d.relay.handle(b) }

func (d delegate) NotifyMsg(b []byte) {
	to, reply := d.relay.handle(b)
	if to == "" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	members := d.members
	if members == nil {
		return
	}
	// NotifyMsg must not block, so reply in the background. peerTimeout bounds the send.
	d.replies.Go(func() {
		for _, m := range members.Members() {
			if m.Name == to {
				_ = members.SendReliable(m, reply) // the peer retries
			}
		}
	})
}

// logWriter logs memberlist's output at debug level. It is mostly about unreachable
// peers.
type logWriter struct{ log *slog.Logger }

func (w logWriter) Write(line []byte) (int, error) {
	w.log.Debug("gossip", "message", strings.TrimSpace(string(line)))
	return len(line), nil
}
