package firewallnode

import (
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/network/firewall"
)

const (
	addrC = "127.0.0.12"
	poll  = 11 * time.Second
	long  = 10 * time.Minute
)

func TestNodeIsAdmittedBeforeItsEngineJoins(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		c := s.add("c", addrC, api.NodeRole_MANAGER)
		a.wantClosed(a.addr, b.addr)
		if err := c.enforcer.Announce(s.t.Context(), c, NewMachine, addrC, "fd00::c"); err != nil {
			s.t.Fatal(err)
		}
		s.put(engineNode("c", addrC))
		for _, m := range []*machine{a, b, c} {
			m.wantClosed(a.addr, b.addr, addrC, "fd00::c")
		}
		c.stop()
		s.remove("c", "cd")
		if a.admits(addrC) || b.admits(addrC) {
			s.t.Error("a removed node is still admitted")
		}
	})
}

func TestNodeThatWasDownLearnsOfAJoinAndANewAddress(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		b.stop()
		s.setDown("b")
		began := time.Now()
		c := s.add("c", addrC, api.NodeRole_WORKER)
		c.join("c")
		s.setDown("c")
		c.addr = "127.0.0.13"
		c.join("c2") // its first node is still listed
		if waited := time.Since(began); waited > time.Second {
			s.t.Errorf("the joins waited %v for a machine that is down", waited)
		}
		b.start()
		for _, m := range []*machine{a, b} {
			if m.wantClosed(a.addr, b.addr, c.addr); m.admits(addrC) {
				s.t.Errorf("%s admits the old address", m.name)
			}
		}
	})
}

func TestAddressesOutlastARestartWithoutTheEngine(t *testing.T) {
	runSwarm(t, func(_ *swarm, a, b *machine) {
		b.enforcer.Joined(b.t.Context(), b, "b", b.addr, addrC)
		b.stop()
		b.start()
		a.wantClosed(b.addr, addrC)
	})
}

func TestAddressBehindNATIsAdmitted(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.edit("b", func(n *api.Node) { n.Status.Addr = addrC })
		a.wantClosed(b.addr, addrC)
	})
}

func TestEngineWithoutSwarmdOpensNothing(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.write(featuregate.RecordRelease)
		advance(poll)
		s.put(engineNode("x", addrC))
		a.wantClosed(b.addr, addrC)
		s.setDown("x")
		b.wantClosed(a.addr, addrC)
	})
}

func TestUpgradeDoesNotFilterBesideAnEngineWithoutSwarmd(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.put(engineNode("x", addrC))
		a.wantOpen()
		advance(poll)
		s.write(featuregate.RecordRelease)
		advance(poll)
		s.setDown("x")
		a.wantOpen()
		b.wantOpen()
		s.remove("x")
		a.wantClosed(b.addr)
	})
}

func TestNobodyFiltersWhileAnAddressIsUnknown(t *testing.T) {
	dockerManager := engineNode("x", "127.0.0.10")
	dockerManager.Role = api.NodeRole_MANAGER
	for name, unknown := range map[string]*api.Node{
		"an engine without an address": engineNode("x", ""),
		"a manager without a report":   node("x", addrC, api.NodeRole_MANAGER),
		"a manager of Docker, at a's":  dockerManager,
	} {
		t.Run(name, func(t *testing.T) {
			runSwarm(t, func(s *swarm, a, b *machine) {
				s.write(featuregate.RecordRelease)
				s.put(unknown)
				s.setDown("x")
				a.wantOpen()
				b.wantOpen()
				s.remove("x")
				b.wantClosed(a.addr)
			})
		})
	}
}

func TestRulesStayWithoutSwarmd(t *testing.T) {
	runSwarm(t, func(_ *swarm, a, b *machine) {
		a.stop()
		b.stop()
		advance(long)
		a.wantClosed(b.addr)
		b.wantClosed(a.addr)
	})
}

func TestRulesOfThePreviousReleaseStopExpiringWithoutALeader(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		b.stop()
		current := b.table
		s.fake(func() {
			s.refusal = status.Error(codes.Unavailable, "no leader")
			b.table = strings.ReplaceAll(current, "type inet_service;", "type inet_service; timeout 120s;")
		})
		if err := os.WriteFile(b.file, []byte(b.table), 0o600); err != nil {
			s.t.Fatal(err)
		}
		b.start()
		b.stop()
		advance(long)
		b.wantClosed(a.addr)
		if saved, _ := os.ReadFile(b.file); string(saved) != current {
			s.t.Errorf("the next boot would load:\n%s", saved)
		}
	})
}

func TestOutageOpensNothingUnlessTheEngineHasOtherManagers(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.fake(func() { s.refusal, b.engineManagers = status.Error(codes.Unavailable, "no leader"), b.Managers() })
		b.stop()
		b.start()
		advance(long)
		b.wantClosed(a.addr)
		s.fake(func() { b.engineManagers = append(b.Managers(), addrC+":4242") }) // swarmd has missed a promotion
		advance(long)
		b.wantClosed(a.addr)
		s.fake(func() { b.engineManagers = []string{"127.0.0.10:2377"} })
		advance(poll)
		b.wantClosed(a.addr)
		advance(leftAfter)
		b.wantOpen()
	})
}

func TestOlderLeaderRemovesTheTable(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.fake(func() { s.refusal = status.Error(codes.Unimplemented, "unknown service") })
		advance(poll)
		a.wantNoTable()
		if err := b.announce(NewMachine); err != nil {
			s.t.Errorf("an engine cannot join: %v", err)
		}
		s.fake(func() { s.refusal = nil })
		advance(poll)
		a.wantClosed(b.addr)
	})
}

func TestTableFollowsTheSetting(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		if saved, err := os.ReadFile(b.file); err != nil || string(saved) != b.table {
			s.t.Errorf("the file has %q (%v), but the table is %q", saved, err, b.table)
		}
		// As after the restore of a backup from before it was turned on.
		s.turnOff()
		a.wantNoTable()
		b.wantNoTable()
	})
}

func TestTableGoesIfItCannotBeReplaced(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.fake(func() { a.lacksNft = true })
		s.add("c", addrC, api.NodeRole_WORKER).join("c")
		a.wantNoTable()
		if got := a.stored().GetFirewallProblem(); got != errNoNft.Error() {
			s.t.Errorf("the leader has the problem %q", got)
		}
		s.fake(func() { a.lacksNft = false })
		advance(poll)
		if a.wantClosed(b.addr, addrC); a.stored().GetFirewallProblem() != "" {
			s.t.Error("the problem outlasts its cause")
		}
	})
}

func TestTableStaysIfItNeedsNoChangeWhileNftFails(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.fake(func() { a.lacksNft = true })
		advance(poll)
		a.wantClosed(b.addr)
	})
}

func TestFlushIsUndoneAndReported(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.fake(func() { a.table, a.rulesMissing = "", true })
		advance(poll)
		if a.wantClosed(b.addr); a.stored().GetEngineRulesMissing() {
			s.t.Error("one look was enough for a report")
		}
		if advance(poll); !a.stored().GetEngineRulesMissing() {
			s.t.Error("the missing rules are not reported")
		}
	})
}

func TestIdleSwarmWritesNothing(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		version, loaded := s.store.Read().Version(), a.loadedAt
		advance(long)
		if b.wantClosed(a.addr); s.store.Read().Version() != version || a.loadedAt != loaded {
			s.t.Error("the store or the manager's table was written")
		}
	})
}

func TestIPv6ClientsOfTheMeshAreRefusedWhileNothingIsFiltered(t *testing.T) {
	runSwarm(t, func(s *swarm, a, _ *machine) {
		s.put(engineNode("x", ""))
		s.fake(func() { a.hanging = []uint16{80, 443} })
		advance(poll)
		if a.wantOpen(); !strings.Contains(a.table, "{ 80, 443 }") || !strings.Contains(a.table, "reject with tcp reset") {
			s.t.Errorf("the ports are not refused:\n%s", a.table)
		}
	})
}

func TestLeaderRejectsAnInvalidReport(t *testing.T) {
	runSwarm(t, func(s *swarm, _, b *machine) {
		for _, report := range []*skep.HostNetwork{
			{Addresses: []string{"10.0.0.0/8"}},
			{Addresses: []string{"0.0.0.0"}},
			{Addresses: []string{"fe80::1%eth0"}},
			{Addresses: make([]string, firewall.MaxAddresses+1)},
			{PublicAddress: "example.com"},
			{Routes: []string{"default"}},
			{EngineNodeIds: []string{"a"}},
		} {
			_, err := skep.NewHostNetworksClient(b).SyncHost(s.t.Context(), &skep.SyncHostRequest{Host: report})
			if err == nil {
				s.t.Errorf("%v was accepted", report)
			}
		}
	})
}
