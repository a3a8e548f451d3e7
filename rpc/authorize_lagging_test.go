package rpc

import (
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/ca"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func TestOnlyLeaderReportsUnknownNodeAsRemoved(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	s.write(t, func(tx *store.Tx) error {
		return tx.Create(&api.Resource{Id: "gone", Kind: state.RemovedNodeKind, Annotations: &api.Annotations{Name: "gone"}})
	})
	tests := map[string]struct {
		leader  LeaderInfo
		node    string
		removed bool // whether the node is reported as removed
	}{
		"leader, unknown node":    {LeaderInfo{Self: true}, "new", true},
		"follower, unknown node":  {LeaderInfo{NodeID: "other", Addr: "h"}, "new", false},
		"no leader, unknown node": {LeaderInfo{}, "new", false},
		"follower, removed node":  {LeaderInfo{NodeID: "other", Addr: "h"}, "gone", true},
	}
	for name, test := range tests {
		l := &term{leader: test.leader}
		srv := &server{cfg: Config{Authorizer: NewMembers(s.store, org), Now: time.Now, Leadership: l}}
		_, err := srv.storedRole(Identity{NodeID: test.node, Org: org, Roles: []string{ca.ManagerOU}})
		if model.KindOf(err) != model.Denied || strings.Contains(err.Error(), "was removed from the swarm") != test.removed {
			t.Errorf("%s: got %v; want removed: %t", name, err, test.removed)
		}
	}
}

func TestLeaderlessManagerAcceptsRecentlyPromotedPeer(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	certificate := s.identity(t, "worker", org, api.NodeRole_WORKER).Certificate()
	stored := certificate.NotBefore
	s.node(t, "bare", api.NodeRole_WORKER)
	s.write(t, func(tx *store.Tx) error {
		return tx.Create(&api.Node{Id: "worker", Role: api.NodeRole_WORKER, Certificate: &api.Certificate{Certificate: certificate.PEM()}})
	})
	none, other := LeaderInfo{}, LeaderInfo{NodeID: "other", Addr: "h"}
	tests := map[string]struct {
		node     string
		from     time.Time // start of the peer certificate's validity
		leader   LeaderInfo
		accepted bool
	}{
		"a worker that was promoted":                {"worker", stored.Add(time.Second), none, true},
		"promoted worker is the leader":             {"worker", stored.Add(time.Second), LeaderInfo{NodeID: "worker", Addr: "h"}, true},
		"another manager is the leader":             {"worker", stored.Add(time.Second), other, false},
		"a manager that was demoted, not certified": {"worker", stored, none, false},
		"a manager that was demoted and certified":  {"worker", stored.Add(-time.Hour), none, false},
		"worker of unknown age":                     {"bare", stored.Add(time.Hour), none, false},
		"unknown node":                              {"new", stored, none, true},
		"removed node":                              {"removed", stored.Add(time.Hour), none, false},
	}
	for name, test := range tests {
		srv := &server{cfg: Config{Authorizer: NewMembers(s.store, org), Now: time.Now, Leadership: &term{leader: test.leader}}}
		m := &method{full: "raft", service: api.Raft_ServiceDesc.ServiceName, roles: []string{ca.ManagerOU}}
		_, err := srv.authorize(Identity{NodeID: test.node, Org: org, Roles: []string{ca.ManagerOU}, NotBefore: test.from}, m)
		accepted := err == nil
		if accepted != test.accepted || !accepted && model.KindOf(err) != model.Denied {
			t.Errorf("%s: received %t (%v), want %t", name, accepted, err, test.accepted)
		}
	}
}
