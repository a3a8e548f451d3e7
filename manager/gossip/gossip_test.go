package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/networkdb"
	"skep/internal/network/gossipwire"
	"skep/internal/testing/testhost"
)

func keys(times ...uint64) []*api.EncryptionKey {
	all := []*api.EncryptionKey{{Subsystem: "networking:ipsec", LamportTime: 1, Key: []byte("not for the gossip")}}
	for _, at := range times {
		all = append(all, &api.EncryptionKey{Subsystem: Subsystem, LamportTime: at, Key: []byte(strings.Repeat(string(rune('a'+at)), 16))})
	}
	return all
}

func TestSecondOldestKeyIsPrimary(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		times []uint64
		want  string
	}{
		{nil, ""},
		{[]uint64{4}, "e"},
		{[]uint64{6, 2, 4}, "ecg"},
	} {
		got := ""
		for _, k := range gossipwire.Keyring(keys(test.times...)) {
			got += string(k[:1])
		}
		if got != test.want {
			t.Errorf("of keys at %v: got %q, want %q", test.times, got, test.want)
		}
	}
}

// known formats a relay's memberships as node@network, prefixed with "-" if leaving.
func known(t *testing.T, state []byte) string {
	t.Helper()
	var m networkdb.Message
	var all networkdb.PushPull
	if err := proto.Unmarshal(state, &m); err != nil || m.GetType() != networkdb.Message_PUSH_PULL {
		t.Fatalf("got %v (%v), want a push/pull message", &m, err)
	}
	if err := proto.Unmarshal(m.GetData(), &all); err != nil {
		t.Fatal(err)
	}
	var entries []string
	for _, e := range all.GetNetworks() {
		text := e.GetNodeName() + "@" + e.GetNetworkId()
		if e.GetLeaving() {
			text = "-" + text
		}
		entries = append(entries, text)
	}
	slices.Sort(entries)
	return strings.Join(entries, " ")
}

func TestRelaySharesMemberships(t *testing.T) {
	t.Parallel()
	r := newRelay("seed")
	event := func(kind networkdb.NetworkEvent_Type, at uint64, node, network string) []byte {
		return pack(networkdb.Message_NETWORK_EVENT, &networkdb.NetworkEvent{Type: kind, LamportTime: at, NodeName: node, NetworkId: network})
	}
	join, leave := networkdb.NetworkEvent_JOIN, networkdb.NetworkEvent_LEAVE
	for _, step := range []struct {
		why    string
		handle []byte
		want   string
	}{
		{"an engine joins a network", event(join, 3, "a", "back"), "a@back"},
		{"a peer pushes its state", pack(networkdb.Message_PUSH_PULL, &networkdb.PushPull{Networks: []*networkdb.NetworkEntry{
			{NodeName: "b", NetworkId: "back", LamportTime: 5}, {NodeName: "a", NetworkId: "front", LamportTime: 2}}}), "a@back a@front b@back"},
		{"an engine leaves", event(leave, 6, "a", "back"), "-a@back a@front b@back"},
		{"stale event", event(join, 4, "a", "back"), "-a@back a@front b@back"},
		{"compound message", pack(networkdb.Message_COMPOUND, &networkdb.Compound{Messages: []*networkdb.Compound_Part{
			{Payload: event(join, 7, "a", "back")}, {Payload: event(join, 8, "c", "back")}}}), "a@back a@front b@back c@back"},
		{"an unknown node leaves", event(leave, 8, "d", "back"), "a@back a@front b@back c@back"},
		{"malformed message", []byte("\x08\x01\x12\xff"), "a@back a@front b@back c@back"},
	} {
		if to, reply := r.handle(step.handle); to != "" || reply != nil {
			t.Errorf("%s: unexpected reply", step.why)
		}
		if got := known(t, r.state()); got != step.want {
			t.Errorf("%s: got %q, want %q", step.why, got, step.want)
		}
	}
	if r.prune(map[string]bool{"b": true, "c": true}); known(t, r.state()) != "b@back c@back" {
		t.Errorf("after a is gone: %q", known(t, r.state()))
	}
	var envelope networkdb.Message
	var state networkdb.PushPull
	if decode(r.state(), &envelope) != nil || decode(envelope.GetData(), &state) != nil || state.GetLamportTime() <= 8 {
		t.Errorf("Lamport time = %d, want later than every event", state.GetLamportTime())
	}
}

func TestRelayMemoryIsBounded(t *testing.T) {
	t.Parallel()
	r, first := newRelay("seed"), strings.Repeat("0", maxKeyLen-1)
	r.record(&networkdb.NetworkEntry{NodeName: "a", NetworkId: strings.Repeat("x", maxKeyLen)})
	if len(r.entries) != 0 {
		t.Error("the relay stored an invalid network ID")
	}
	for i := range maxEntries + 1 {
		r.record(&networkdb.NetworkEntry{NodeName: "a", NetworkId: fmt.Sprintf("%0*d", maxKeyLen-1, i), LamportTime: math.MaxUint32})
	}
	if size := len(r.state()); size >= 20<<20 {
		t.Errorf("the state has %d bytes, more than peers accept", size)
	}
	r.record(&networkdb.NetworkEntry{NodeName: "a", NetworkId: first, LamportTime: math.MaxUint64, Leaving: true})
	if len(r.entries) != maxEntries || !r.entries[membership{"a", first}].GetLeaving() {
		t.Errorf("got %d memberships, want %d with updates still applied", len(r.entries), maxEntries)
	}
}

func TestRelayTombstonesExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRelay("seed")
		for i, leaving := range []bool{false, true} {
			r.record(&networkdb.NetworkEntry{NodeName: "a", NetworkId: "back", LamportTime: uint64(i + 1), Leaving: leaving})
		}
		r.record(&networkdb.NetworkEntry{NodeName: "a", NetworkId: "front"})
		for _, step := range []struct {
			later time.Duration
			want  string
		}{{time.Hour, "-a@back a@front"}, {time.Second, "a@front"}} {
			time.Sleep(step.later)
			if r.prune(map[string]bool{"a": true}); known(t, r.state()) != step.want {
				t.Errorf("%v later: got %q, want %q", step.later, known(t, r.state()), step.want)
			}
		}
	})
}

func TestBulkSyncGetsReply(t *testing.T) {
	t.Parallel()
	ask := func(unsolicited bool) (string, []byte) {
		return newRelay("seed").handle(pack(networkdb.Message_BULK_SYNC,
			&networkdb.BulkSync{Unsolicited: unsolicited, NodeName: "a", Networks: []string{"back"}}))
	}
	if to, reply := ask(true); to != "a" || len(reply) == 0 {
		t.Errorf("answered %q with %d bytes", to, len(reply))
	}
	if to, _ := ask(false); to != "" {
		t.Errorf("replied to a reply from %q, which would loop", to)
	}
}

// The request carries the engine's table clock, which is unrelated to the times that a relay sees.
func TestBulkSyncReplyIsLaterThanRequest(t *testing.T) {
	t.Parallel()
	r := newRelay("seed")
	r.record(&networkdb.NetworkEntry{NodeName: "a", NetworkId: "back", LamportTime: 7})
	for _, asked := range []uint64{0, 8, 5000} {
		_, data := r.handle(pack(networkdb.Message_BULK_SYNC,
			&networkdb.BulkSync{Unsolicited: true, NodeName: "a", LamportTime: asked}))
		var envelope networkdb.Message
		var reply networkdb.BulkSync
		if decode(data, &envelope) != nil || decode(envelope.GetData(), &reply) != nil {
			t.Fatalf("malformed reply %x", data)
		}
		if reply.GetLamportTime() <= asked {
			t.Errorf("a request at time %d got a reply at time %d", asked, reply.GetLamportTime())
		}
	}
}

// Two seeds discover each other, exchange state, follow key rotation and yield to an engine.
func TestSeedsDiscoverEachOther(t *testing.T) {
	t.Parallel()
	hosts := []string{"127.0.77.1", "127.0.77.2"}
	seeds := make([]*Seed, 2)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{}, 2)
	for i, host := range hosts {
		seeds[i] = New(Config{Name: "seed" + host[len(host)-1:], Host: host, Port: 17946, Peers: func() []string { return hosts }})
		seeds[i].SetKeys(keys(1, 2, 3))
		go func() { seeds[i].Run(ctx); ended <- struct{}{} }()
	}
	seeds[0].relay.record(&networkdb.NetworkEntry{NodeName: "seed1", NetworkId: "back", LamportTime: 3})
	until(t, "the seeds discover each other", func() bool {
		seeds[0].ContactPeers()
		return strings.Contains(known(t, seeds[1].relay.state()), "seed1@back")
	})
	for _, s := range seeds {
		s.SetKeys(keys(2, 3, 4))
	}
	until(t, "both seeds are members with the new keys", func() bool { return seeds[0].count() == 2 && seeds[1].count() == 2 })
	cancel()
	<-ended
	<-ended
}

// An unresponsive peer delays shutdown by at most one attempt.
func TestStoppingSeedSkipsRemainingPeers(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var peers []string
	calls := make(chan net.Conn, 10)
	for _, host := range []string{"127.0.78.2", "127.0.78.3", "127.0.78.4"} {
		l, err := net.Listen("tcp", host+":17946")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				calls <- c
			}
		}()
		peers = append(peers, host)
	}
	s := New(Config{Name: "seed", Host: "127.0.78.1", Port: 17946, Peers: func() []string { return peers }})
	s.SetKeys(keys(1, 2, 3))
	ended := make(chan struct{})
	go func() { s.Run(ctx); close(ended) }()
	first := <-calls
	cancel()
	first.Close()
	select {
	case <-ended:
	case c := <-calls:
		t.Errorf("the seed dialed %v while stopping", c.LocalAddr())
	}
}

func TestSeedIgnoresEmptyKeyList(t *testing.T) {
	t.Parallel()
	s := New(Config{Name: "seed"})
	s.SetKeys(keys(1, 2, 3))
	s.SetKeys(nil)
	if got, _ := s.state(); len(got) != 3 {
		t.Errorf("got %d keys, want the 3 it had", len(got))
	}
}

// A port conflict is not an error: an engine on the manager's host can act as the seed.
func TestSeedWaitsWhilePortIsInUse(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.79.1:17946")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	logged := make(chan string, 10)
	s := New(Config{Name: "seed", Host: "127.0.79.1", Port: 17946, Peers: func() []string { return nil },
		Log: slog.New(slog.NewTextHandler(lines(logged), nil))})
	s.SetKeys(keys(1, 2, 3))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { s.Run(ctx); close(ended) }()
	if line := <-logged; !strings.Contains(line, "level=INFO") || !strings.Contains(line, "gossip port is in use") {
		t.Errorf("unexpected log line: %s", line)
	}
	cancel()
	<-ended
}

type lines chan string

func (l lines) Write(p []byte) (int, error) { l <- string(p); return len(p), nil }

func (s *Seed) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.members == nil {
		return 0
	}
	return s.members.NumMembers()
}

func until(t *testing.T, what string, is func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	late := time.After(20 * time.Second)
	for !is() {
		select {
		case <-tick.C:
		case <-late:
			t.Fatalf("timed out after 20s waiting until %s", what)
		}
	}
}

// A manager behind NAT listens on its local addresses.
func TestNonLocalHostBindsAllInterfaces(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		"127.0.0.1": "127.0.0.1 127.0.0.1",
		"localhost": "127.0.0.1 127.0.0.1",
		"192.0.2.1": "192.0.2.1 0.0.0.0", // reserved for documentation, so never local
	} {
		known, bind, err := New(Config{Name: "seed", Host: host, Port: testhost.Port(t)}).addresses()
		if got := known + " " + bind; got != want || err != nil {
			t.Errorf("%s: %s (%v), want %s", host, got, err, want)
		}
	}
}
