package firewallnode

import (
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/network/firewall/firewallserver"
)

func keyNamed(name string) string {
	return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", name))
}

// reportKey sends a report in place of the Enforcer, and returns the machine's plan.
func (m *machine) reportKey(key string) *skep.WireGuardPlan {
	m.t.Helper()
	m.stop()
	self := &skep.WireGuardPeer{PublicKey: key, Addr: m.addr, DataPathAddr: m.addr}
	report := &skep.HostNetwork{Wireguard: &skep.WireGuardReport{Self: self}}
	rules, err := skep.NewHostNetworksClient(m).SyncHost(m.t.Context(), &skep.SyncHostRequest{Host: report})
	if err != nil {
		m.t.Fatal(err)
	}
	return rules.GetWireguard()
}

func TestOlderWorkerCannotTakeTheKeyOfAYoungerOne(t *testing.T) {
	runSwarm(t, func(s *swarm, a, b *machine) {
		s.write(featuregate.RecordRelease)
		advance(poll)
		c := s.add("c", addrC, api.NodeRole_WORKER)
		c.join("c")
		b.reportKey(keyNamed("b"))
		c.reportKey(keyNamed("c"))
		advance(poll)
		for range 2 { // the second time with a new leader
			if plan := b.reportKey(keyNamed("c")); !plan.GetRenewKey() {
				s.t.Errorf("b is not told to create a new key: %v", plan)
			}
			c.reportKey(keyNamed("c"))
			peers := a.reportKey(keyNamed("a")).GetPeers()
			if !slices.ContainsFunc(peers, func(p *skep.WireGuardPeer) bool { return p.DataPathAddr == addrC }) {
				s.t.Errorf("c has lost its tunnel to a, which has %v", peers)
			}
			s.leader = &firewallserver.Server{Store: s.store}
			for _, m := range []*machine{a, b, c} {
				m.connect()
			}
		}
	})
}
