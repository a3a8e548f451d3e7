package node

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/ca"
	"skep/client"
)

// connectorTo returns a connector with the given manager list.
func connectorTo(t *testing.T, managers ...string) *connector {
	t.Helper()
	root, _, cert, err := ca.Bootstrap("node", "cluster", time.Now(), ca.DefaultLifetime)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := openStateDir(Machine{}.withDefaults(nil), filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dir.release() })
	return &connector{
		cfg: &Config{}, dir: dir, role: newRoleState(),
		identity: ca.NewIdentity(root, cert, time.Now), managers: client.NewManagers(managers...),
	}
}

// Every session eventually fails, so a manager's weight depends on whether registration
// succeeded.
func TestRegistrationRaisesManagerWeight(t *testing.T) {
	t.Parallel()
	n := connectorTo(t, "127.0.0.1:1")
	before := n.managers.Peers()[0].GetWeight()
	for _, c := range []struct {
		registers bool
		better    bool
	}{{false, false}, {true, true}} {
		_, done, err := n.connectRemote(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		done(c.registers, errors.New("the connection was lost"))
		after := n.managers.Peers()[0].GetWeight()
		if (after > before) != c.better {
			t.Errorf("registered %v: the weight went from %d to %d", c.registers, before, after)
		}
		before = after
	}
}

func TestLastFailedManagerIsTriedLast(t *testing.T) {
	t.Parallel()
	const a, b = "127.0.0.1:1", "127.0.0.1:2"
	advised, err := status.New(codes.Unavailable, "no leader").WithDetails(&errdetails.RetryInfo{})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name       string
		registered bool
		ended      error
		both       bool // whether both are picked afterwards
	}{
		{"a connection that was refused", false, status.Error(codes.Unavailable, "connection refused"), false},
		{"a manager that did not register the node", false, advised.Err(), false},
		{"a session whose manager was killed", true, fmt.Errorf("session: %w", status.Error(codes.Unavailable, "EOF")), false},
		{"heartbeat timeout", true, fmt.Errorf("heartbeat: %w", status.Error(codes.DeadlineExceeded, "")), false},
		{"session forwarded to a lost leader", true, fmt.Errorf("session: %w", advised.Err()), true},
		{"a session that the node ended", true, errors.New("the node's description changed"), true},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			n := connectorTo(t, a, b)
			again := 0
			for range 100 {
				n.failed, n.managers = nil, client.NewManagers(a, b)
				first := pick(t, n, test.registered, test.ended)
				if pick(t, n, true, nil) == first {
					again++
				}
			}
			if (again > 0) != test.both {
				t.Errorf("the failed manager was picked again %d times of 100", again)
			}
		})
	}
	n := connectorTo(t, a)
	for range 2 {
		if got := pick(t, n, false, errors.New("refused")); got != a {
			t.Errorf("picked %q, want the only known manager", got)
		}
	}
}

func TestFailedManagersAreTriedInTurn(t *testing.T) {
	t.Parallel()
	known := []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", "127.0.0.1:4", "127.0.0.1:5"}
	n := connectorTo(t, known...)
	n.failed = []string{"127.0.0.1:6"} // no longer a manager
	var picked []string
	for range 4 * len(known) {
		picked = append(picked, pick(t, n, false, errors.New("refused")))
	}
	for i := range len(picked) - len(known) + 1 {
		if round := slices.Sorted(slices.Values(picked[i : i+len(known)])); !slices.Equal(round, known) {
			t.Fatalf("picked %q, want every manager in any %d consecutive attempts", picked, len(known))
		}
	}
}

func TestJoinAddrFollowsTheUnreachableManagers(t *testing.T) {
	t.Parallel()
	n := connectorTo(t, "127.0.0.1:1", "127.0.0.1:2")
	n.cfg.JoinAddr = "127.0.0.1:3"
	for attempt := 1; attempt <= 9; attempt++ {
		got := pick(t, n, false, errors.New("timed out"))
		if (got == n.cfg.JoinAddr) != (attempt%3 == 0) {
			t.Fatalf("attempt %d went to %s", attempt, got)
		}
	}
}

func TestMalformedAddressDoesNotHideOtherManagers(t *testing.T) {
	t.Parallel()
	const valid = "127.0.0.1:1"
	n := connectorTo(t, valid, "127.0.0.1:\x00")
	n.failed = []string{valid}
	for range 3 {
		if _, _, err := n.connectRemote(t.Context()); err == nil {
			t.Fatal("the malformed address was skipped or accepted")
		}
		if got := pick(t, n, false, errors.New("refused")); got != valid {
			t.Fatalf("picked %q, want %q", got, valid)
		}
	}
}

// A manager that was removed or has not joined yet is still in its own list. Connecting to
// itself would block, because it has no leader.
func TestLocalManagerIsLastResort(t *testing.T) {
	t.Parallel()
	const own, a, b = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"
	for name, test := range map[string]struct {
		known, picked, failed []string
	}{
		"two others":                   {[]string{own, a, b}, []string{a, b}, nil},
		"two others, one just failed":  {[]string{own, a, b}, []string{a}, []string{b}},
		"one other, which just failed": {[]string{own, a}, []string{a}, []string{a}},
		"no other":                     {[]string{own}, []string{own}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := connectorTo(t)
			n.role.addr.Store(new(own))
			picked := map[string]bool{}
			for range 100 {
				n.failed, n.managers = test.failed, client.NewManagers(test.known...)
				picked[pick(t, n, true, nil)] = true
			}
			if got := slices.Sorted(maps.Keys(picked)); !slices.Equal(got, test.picked) {
				t.Errorf("picked %q, want %q", got, test.picked)
			}
		})
	}
}

// The certificate renewer may start before the address is known.
func TestSeedManagerListUpdatesInPlace(t *testing.T) {
	t.Parallel()
	n := connectorTo(t)
	asks := n.joiner()
	n.seedManagerList("127.0.0.1:1")
	n.seedManagerList("127.0.0.1:2")
	if got := asks.Managers.String(); got != "127.0.0.1:1" {
		t.Errorf("managers = %q, want the first address", got)
	}
}

// pick simulates one session and returns the address of the chosen manager.
func pick(t *testing.T, n *connector, registered bool, ended error) string {
	t.Helper()
	conn, done, err := n.connectRemote(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	done(registered, ended)
	return strings.TrimPrefix(conn.(*grpc.ClientConn).CanonicalTarget(), "passthrough:///")
}
