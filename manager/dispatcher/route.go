package dispatcher

import "skep/model"

// Forwarder returns the ID of the manager through which a node is connected, or "" if
// it is connected directly. ok is false if the node has no session.
func (d *Dispatcher) Forwarder(nodeID string) (managerID string, ok bool) {
	s := d.sessions.of(nodeID)
	if s == nil || s.forwarder.Load() == nil {
		return "", false
	}
	return *s.forwarder.Load(), true
}

// Disconnect ends a node's session, so that the node picks a manager again.
func (d *Dispatcher) Disconnect(nodeID string) {
	if s := d.sessions.of(nodeID); s != nil {
		d.sessions.end(s, model.Errorf(model.Conflict, "node %s must connect to another manager", nodeID))
	}
}

// RefreshPeers makes the dispatcher call Config.Peers again. It does not block.
func (d *Dispatcher) RefreshPeers() {
	select {
	case d.refresh <- struct{}{}:
	default:
	}
}
