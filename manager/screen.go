package manager

import (
	"google.golang.org/protobuf/proto"

	"skep/internal/access/userport/guard"
	"skep/rpc"
)

// Screen refuses a request that uses a feature which some manager of the swarm does not support.
// Use it as rpc.Config.Screen.
func (m *Manager) Screen(request proto.Message) error { return m.features.Screen(request) }

// Guard returns what applies the rights of users and audits them. Use it as rpc.Config.Guard.
func (m *Manager) Guard() rpc.Guard {
	return m.audit.Guard(&guard.Guard{Store: m.store, Ask: m.services.links.Ask, Denied: m.Denied})
}
