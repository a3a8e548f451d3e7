package dispatcher

import (
	"context"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/internal/state/pair"
	"skep/manager/assignments"
	"skep/model"
	"skep/store"
)

// downMarker writes the status of nodes whose heartbeats timed out, for one leadership term.
//
// Such a node is normally DOWN at once. During a mass silence it is DISCONNECTED instead: it keeps its
// tasks and gets no new ones. Disconnected nodes that do not return are marked DOWN in small batches.
type downMarker struct {
	*Dispatcher
	// release fires when the next batch is due. It is nil while no node is known to be disconnected.
	release <-chan time.Time
}

func stateOf(n *api.Node) api.NodeStatus_State { return n.GetStatus().GetState() }

// timedOut handles the nodes whose deadline has just passed.
func (m *downMarker) timedOut(ctx context.Context, nodes []string) error {
	if len(nodes) == 0 {
		return nil
	}
	if m.deferred() {
		m.sessions.retry(time.Now(), nodes)
		return nil
	}
	snapshot := m.store.Read()
	mass := m.massSilence(snapshot, nodes)
	var down, disconnected []string
	for _, id := range nodes {
		node, _ := snapshot.Nodes.Get(id)
		if stateOf(node) == api.NodeStatus_DISCONNECTED || mass && stateOf(node) == api.NodeStatus_READY {
			disconnected = append(disconnected, id)
		} else {
			down = append(down, id)
		}
	}
	if len(disconnected) > 0 && m.release == nil {
		m.log.Warn("many nodes stopped sending heartbeats together; replacing their tasks slowly")
		m.release = time.After(assignments.ReleaseInterval)
	}
	if err := m.mark(ctx, disconnected, api.NodeStatus_DISCONNECTED, "heartbeat failure on many nodes at once"); err != nil {
		return err
	}
	return m.markDown(ctx, down)
}

func (m *downMarker) deferred() bool { return m.cfg.DeferDown != nil && m.cfg.DeferDown() }

// massSilence reports whether the nodes that timed out are part of a mass silence. Nodes that fail
// together time out up to a period apart, so those that are about to time out count too.
func (m *downMarker) massSilence(s *store.Snapshot, timedOut []string) bool {
	overdue := map[string]bool{}
	for _, id := range append(m.sessions.overdue(time.Now()), timedOut...) {
		overdue[id] = true
	}
	silent, machines := 0, 0
	for node := range s.Nodes.All() {
		state := stateOf(node)
		if !pair.Listed(node) || state != api.NodeStatus_READY && state != api.NodeStatus_DISCONNECTED {
			continue
		}
		if machines++; state == api.NodeStatus_DISCONNECTED || overdue[node.GetId()] {
			silent++
		}
	}
	return assignments.MassSilence(silent, machines)
}

// releaseBatch marks the next batch of disconnected machines DOWN.
func (m *downMarker) releaseBatch(ctx context.Context) error {
	waiting, machines := map[string][]string{}, 0 // node IDs by machine
	for node := range m.store.Read().Nodes.All() {
		if pair.Listed(node) {
			machines++
		}
		if stateOf(node) == api.NodeStatus_DISCONNECTED && !m.sessions.expects(node.GetId()) {
			waiting[pair.ID(node)] = append(waiting[pair.ID(node)], node.GetId())
		}
	}
	if m.release = nil; len(waiting) == 0 {
		return nil
	}
	m.release = time.After(assignments.ReleaseInterval)
	var batch []string
	for _, machine := range slices.Sorted(maps.Keys(waiting))[:min(len(waiting), assignments.ReleaseBatch(machines))] {
		batch = append(batch, waiting[machine]...)
	}
	return m.markDown(ctx, batch)
}

func (m *downMarker) markDown(ctx context.Context, nodes []string) error {
	return m.mark(ctx, nodes, api.NodeStatus_DOWN, "heartbeat failure")
}

// mark writes the state of silent nodes. After a transient failure the nodes time out again.
func (m *downMarker) mark(ctx context.Context, nodes []string, state api.NodeStatus_State, message string) error {
	for batch := range slices.Chunk(nodes, batchSize) {
		err := m.store.Update(ctx, func(tx *store.Tx) error {
			for _, id := range batch {
				node, ok := tx.Nodes.Get(id)
				// A node that has a session again has written READY, or is about to.
				if !ok || stateOf(node) == api.NodeStatus_DOWN || stateOf(node) == state || m.sessions.has(id) {
					continue
				}
				node = model.Shallow(node)
				node.Status = &api.NodeStatus{State: state, Message: message, Addr: node.GetStatus().GetAddr()}
				if err := tx.Update(node); err != nil {
					return err
				}
				if state == api.NodeStatus_DOWN {
					m.log.Info("node is down: heartbeat timed out", "node.id", id)
				}
			}
			return nil
		})
		switch {
		case ctx.Err() != nil:
			return nil
		case model.KindOf(err) == model.Unavailable || model.KindOf(err) == model.Unknown:
			m.sessions.retry(time.Now(), batch)
		case err != nil:
			return err
		}
	}
	return nil
}
