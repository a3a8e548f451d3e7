package gossip

import (
	"net"
	"sync/atomic"
	"testing"
)

func TestSeedYieldsPortToLocalEngine(t *testing.T) {
	t.Parallel()
	const host, remote = "127.0.81.1", "127.0.81.2"
	var engines atomic.Pointer[[]string]
	s := New(Config{Name: "seed", Host: host, Port: 17946, Peers: func() []string { return nil }, Engines: func() []string { return *engines.Load() }})
	setEngines := func(addrs ...string) {
		engines.Store(&addrs)
		s.ContactPeers()
	}
	setEngines()
	if s.needed() {
		t.Error("the seed wants the port although the swarm has no engines")
	}
	s.SetKeys(keys(1, 2, 3))
	done := make(chan struct{})
	go func() { s.Run(t.Context()); close(done) }()

	setEngines(remote)
	until(t, "the seed listens", func() bool { return s.count() == 1 })

	setEngines(remote, host)
	until(t, "the port is free", func() bool {
		l, err := net.Listen("tcp", host+":17946")
		if err == nil {
			t.Cleanup(func() { l.Close() })
		}
		return err == nil
	})

	// Now the port belongs to an engine outside the swarm, and the seed gives up.
	setEngines(remote)
	<-done
}
