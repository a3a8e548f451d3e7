package firewallnode

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/network/firewall/firewallserver"
	"skep/internal/state"
	"skep/store"
)

// stopSwarmd leaves the engine running.
func (m *machine) stopSwarmd() {
	m.stop()
	m.setDown(m.name)
}

func (m *machine) wantToWaitFor(name string, arrival Arrival) {
	m.t.Helper()
	err := m.announce(arrival)
	if err == nil || !strings.Contains(err.Error(), "firewall of "+name+" does not admit") {
		m.t.Fatalf("got %v, want to wait for %s", err, name)
	}
	if saved, _ := os.ReadFile(m.file + waitingSuffix); string(saved) != err.Error()+"\n" {
		m.t.Errorf("'node add' would show %q, want %q", saved, err)
	}
}

func (m *machine) wantNoWait(arrival Arrival) {
	m.t.Helper()
	began := time.Now()
	if err := m.announce(arrival); err != nil || time.Since(began) > time.Second {
		m.t.Errorf("got %v after %v, want to join at once", err, time.Since(began))
	}
	if _, err := os.Stat(m.file + waitingSuffix); err == nil {
		m.t.Error("'node add' would still show a reason to wait")
	}
}

func TestNewMachineJoinsOnlyOnceEveryRunningEngineAdmitsIt(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		b.stopSwarmd()
		s.leader = &firewallserver.Server{Store: s.store} // the joining machine finds a new leader
		c := s.add("c", addrC, api.NodeRole_WORKER)
		c.wantToWaitFor("b", NewMachine)
		advance(long)
		c.wantToWaitFor("b", NewMachine)
		if listed := b.stored().GetAdmitted(); slices.Contains(listed, addrC) || !slices.Contains(listed, a.addr) {
			s.t.Errorf("the leader believes that b admits %v", listed)
		}
		b.start()
		c.wantNoWait(NewMachine)
		b.wantClosed(a.addr, addrC)
	})
}

func TestMemberWithANewAddressWaitsForTwoMinutes(t *testing.T) {
	runSwarm(t, func(_ *swarm, a, b *machine) {
		a.stopSwarmd()
		b.addr = addrC
		b.wantToWaitFor("a", Member)
		advance(rejoinPatience)
		b.wantNoWait(Member)
	})
}

func TestRestoredManagerNeverWaits(t *testing.T) {
	runSwarm(t, func(_ *swarm, a, b *machine) {
		b.stopSwarmd()
		a.addr = addrC
		a.wantNoWait(RestoredManager)
	})
}

func TestJoinDoesNotWaitForAStoppedSwarmdThatIsNoObstacle(t *testing.T) {
	for name, prepare := range map[string]func(s *swarm, b *machine){
		"its engine is down": func(s *swarm, _ *machine) { s.setDown("b") },
		"it admits the address already": func(s *swarm, b *machine) {
			b.enforcer.Joined(s.t.Context(), b, "b", b.addr, addrC)
		},
		"it filters nothing": func(s *swarm, _ *machine) { s.put(engineNode("x", "")) },
		"it cannot load its table": func(s *swarm, b *machine) {
			s.fake(func() { b.lacksNft, b.table = true, "" })
			advance(poll)
		},
		"the firewall was turned off before": func(s *swarm, _ *machine) { s.turnOff() },
	} {
		t.Run(name, func(t *testing.T) {
			runSwarm(t, func(s *swarm, _, b *machine) {
				prepare(s, b)
				b.stopSwarmd()
				s.add("c", addrC, api.NodeRole_WORKER).wantNoWait(NewMachine)
			})
		})
	}
}

func TestJoinWaitsForAFirewallThatHasMissedBeingTurnedOff(t *testing.T) {
	runSwarm(t, func(s *swarm, _, b *machine) {
		b.stopSwarmd()
		s.turnOff()
		s.add("c", addrC, api.NodeRole_WORKER).wantToWaitFor("b", NewMachine)
	})
}

func (s *swarm) turnOff() {
	s.write(func(tx *store.Tx) error {
		cluster, _ := tx.Clusters.Get("c")
		cluster = proto.CloneOf(cluster)
		delete(cluster.Spec.Annotations.Labels, state.FirewallLabel)
		return tx.Update(cluster)
	})
}
