package transfer

import (
	"context"
	"fmt"

	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

// MachineOf returns the machine of an endpoint, and why it can take no part in an operation, if so.
func MachineOf(s *store.Snapshot, e *skep.MoveEndpoint) (pair.Machine, error) {
	n, exists := s.Nodes.Get(e.GetNodeId())
	if !exists {
		return pair.Machine{}, fmt.Errorf("node %s was removed", e.GetHostname())
	}
	switch m := pair.MachineOf(s.Nodes.Get, n); {
	case model.NodeLost(m.Engine):
		return m, fmt.Errorf("node %s is down", e.Hostname)
	case !m.Paired() && pair.WantsEngine(m.Swarmd):
		return m, fmt.Errorf("swarmd runs on node %s, but its Docker Engine has not joined: 'swarmctl cluster health' shows why", e.Hostname)
	case !m.Paired():
		return m, fmt.Errorf("node %s is not a Docker Engine with swarmd: "+
			"install Skep there and start 'swarmd --engine /var/run/docker.sock --join-addr MANAGER'", e.Hostname)
	case model.NodeLost(m.Swarmd):
		return m, fmt.Errorf("swarmd on node %s is down", e.Hostname)
	default:
		return m, nil
	}
}

// Ask sends a request to one node, and returns the part of its message that replyOf selects. An error names the node.
func Ask[Reply any](
	ctx context.Context, s *store.Snapshot, send swarmds.Ask, at *skep.MoveEndpoint, request *skep.ManagerMessage,
	replyOf func(*skep.NodeMessage) *Reply,
) (*Reply, error) {
	machine, err := MachineOf(s, at)
	if err != nil {
		return nil, model.Errorf(model.Unavailable, "%v", err)
	}
	message, err := send(ctx, machine, request)
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", at.Hostname, err)
	}
	reply := replyOf(message)
	if reply == nil {
		return nil, model.Errorf(model.Unknown, "node %s: its swarmd sent an invalid reply", at.Hostname)
	}
	return reply, nil
}
