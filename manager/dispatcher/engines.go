package dispatcher

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"slices"
	"time"

	"skep/api"
	"skep/internal/data/copiedfiles"
	"skep/internal/data/hostname"
	"skep/internal/engine/olderengine"
	"skep/internal/project/ownnames"
	"skep/internal/sites/readiness"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// seedDelay postpones the first session message of an engine at a new address. The
	// message makes the engine bind the gossip port and contact the managers' seeds, once.
	// Meanwhile a manager on the engine's machine releases the port, and the others start
	// their seeds.
	seedDelay = time.Second
	// gossipDelay postpones the first assignments of an engine that has just started. If
	// it joins an overlay network before its gossip peers know it, they cannot answer its
	// sync request, and its tasks stall until that times out after 30 seconds.
	gossipDelay = time.Second
	// attachDelay postpones the assignment that attaches a standalone container to a network. The node's own address
	// on that network is stored at the same time, and travels on the session's stream. An engine waits for that address
	// before it starts a service's task, but rejects an attachment without it, and does not acknowledge it.
	attachDelay = 250 * time.Millisecond
	// challengeTTL is how long a pairing challenge is valid.
	challengeTTL = 30 * time.Second
)

// paceEngine applies seedDelay and gossipDelay to a new session. before is the node as it
// was stored before it registered.
func (d *Dispatcher) paceEngine(ctx context.Context, s *session, before *api.Node, request *api.SessionRequest) error {
	snapshot := d.store.Read()
	node, _ := snapshot.Nodes.Get(s.node)
	if !model.BuildsOverlays(node) {
		return nil
	}
	hasNewAddress := node.GetStatus().GetAddr() != before.GetStatus().GetAddr()
	if hasNewAddress {
		if err := s.sleep(ctx, seedDelay); err != nil {
			return err
		}
	}
	mayHavePeers := hasNewAddress || hasOtherMachine(snapshot, s.node) // while a swarm is set up, others join at the same time
	if justStarted(request) && mayHavePeers {
		s.assignFrom.Store(new(time.Now().Add(gossipDelay)))
	}
	return nil
}

// hasOtherMachine reports whether the swarm has a machine besides that of the engine.
func hasOtherMachine(s *store.Snapshot, engineID string) bool {
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if m.Engine.GetId() != engineID {
			return true
		}
	}
	return false
}

// paceAttachments waits for attachDelay if messages assign a new attachment.
func (s *session) paceAttachments(ctx context.Context, messages []*api.AssignmentsMessage) error {
	for _, message := range messages {
		for _, change := range message.GetChanges() {
			t := change.GetAssignment().GetTask()
			if t.GetSpec().GetAttachment() != nil && t.GetStatus().GetState() == api.TaskState_ASSIGNED {
				return s.sleep(ctx, attachDelay)
			}
		}
	}
	return nil
}

// sleep waits for d. It fails if the session or the request ends first.
func (s *session) sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-s.ended:
		return s.cause
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Challenge reports whether proof is the pairing challenge last sent to a node, and if
// so invalidates it. Otherwise it makes sure that the node has a challenge. A wrong proof
// does not replace the challenge, so other nodes cannot disrupt a pairing.
func (d *Dispatcher) Challenge(nodeID, proof string) (bool, error) {
	s := d.sessions.of(nodeID)
	if s == nil {
		return false, model.Errorf(model.Precondition, "the engine (node %s) is not connected to the leader: check that it can reach the managers", nodeID)
	}
	withdraw := func(challenge *string) bool {
		defer d.sessions.wake(nodeID, false)
		return s.challenge.CompareAndSwap(challenge, nil)
	}
	if current := s.challenge.Load(); current != nil {
		return subtle.ConstantTimeCompare([]byte(*current), []byte(proof)) == 1 && withdraw(current), nil
	}
	if next := new(rand.Text()); s.challenge.CompareAndSwap(nil, next) {
		time.AfterFunc(challengeTTL, func() { withdraw(next) })
		d.sessions.wake(nodeID, false)
	}
	return false, nil
}

// withChallenge adds a challenge to a manager list. The entry has a real address, since
// the engine may connect to it.
func withChallenge(managers []*api.WeightedPeer, challenge *string) []*api.WeightedPeer {
	if challenge == nil || len(managers) == 0 {
		return managers
	}
	return append(slices.Clip(managers), &api.WeightedPeer{
		Peer:   &api.Peer{NodeId: pair.ChallengePrefix + *challenge, Addr: managers[0].GetPeer().GetAddr()},
		Weight: managers[0].GetWeight(),
	})
}

// adaptTasks applies a node's Docker socket redirect, the host names, the own names, the settings of health checks, the live
// files and the needs of its engine to the tasks in messages. The stored tasks are not modified.
func (d *Dispatcher) adaptTasks(nodeID string, messages []*api.AssignmentsMessage) {
	snapshot := d.store.Read()
	node, _ := snapshot.Nodes.Get(nodeID)
	redirect := pair.RecordOf(node).Redirect
	for _, message := range messages {
		for _, change := range message.GetChanges() {
			if item, ok := change.GetAssignment().GetItem().(*api.Assignment_Task); ok {
				item.Task = readiness.WithStartCheck(snapshot, ownnames.Apply(hostname.Apply(redirect.Apply(item.Task))))
				item.Task = olderengine.Adapt(node, copiedfiles.MountLive(item.Task))
			}
		}
	}
}
