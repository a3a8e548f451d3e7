package controlapi

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/ca"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	orphanMessage = "Task belonged to a node that has been deleted"
	// These limits keep a transaction well below the maximum entry size of both Skep and
	// stock managers.
	maxTasksPerTx     = 150
	maxTaskBytesPerTx = 1 << 20
)

// RemoveNode deletes a node, revokes its certificate and orphans its tasks. A node with
// many tasks takes several transactions, of which the first deletes the node. If a
// later one fails, repeating the request finishes the job.
// Both halves of a pair are removed together.
func (s *Server) RemoveNode(ctx context.Context, r *api.RemoveNodeRequest) (*api.RemoveNodeResponse, error) {
	members := s.membersByNode()
	err := s.removeNode(ctx, r.GetNodeId(), func(snapshot *store.Snapshot, m pair.Machine) error {
		return checkRemoval(snapshot, m, members, r.GetForce())
	})
	if err != nil {
		return nil, err
	}
	return &api.RemoveNodeResponse{}, nil
}

// removeNode removes a node unless check, which runs in the first transaction, returns an error.
func (s *Server) removeNode(ctx context.Context, id string, check func(*store.Snapshot, pair.Machine) error) error {
	ids, more := []string{id}, false
	err := s.store.Update(ctx, func(tx *store.Tx) error {
		m, err := findMachine(tx.Snapshot, id)
		if err != nil {
			if more = id != "" && hasOrphans(tx.Snapshot, id); more {
				return nil
			}
			return err
		}
		if err := check(tx.Snapshot, m); err != nil {
			return err
		}
		ids = nil
		for _, n := range m.Nodes() {
			if err := revokeCertificate(tx, n); err != nil {
				return err
			}
			if err := tx.Delete(n); err != nil {
				return err
			}
			ids = append(ids, n.GetId())
		}
		more, err = orphanNext(tx, ids)
		return err
	})
	for err == nil && more {
		err = s.store.Update(ctx, func(tx *store.Tx) (failed error) {
			more, failed = orphanNext(tx, ids)
			return failed
		})
	}
	return err
}

func checkRemoval(s *store.Snapshot, m pair.Machine, members map[string]*api.RaftMember, force bool) error {
	n := m.View()
	_, member := members[m.Swarmd.GetId()]
	if member {
		if n.GetSpec().GetDesiredRole() == api.NodeRole_WORKER {
			return model.Errorf(model.Precondition, "node %.80q is being demoted and is still a member of raft: its status shows the reason; remove it once the demotion completes", n.GetId())
		}
		return model.Errorf(model.Precondition, "node %.80q is a manager: it has to be demoted before it can be removed; "+
			"first run 'swarmctl node demote %[1]s'", n.GetId())
	}
	ready := func(n *api.Node) bool { return n.GetStatus().GetState() == api.NodeStatus_READY }
	wanted := func(t *api.Task) bool {
		return model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
	}
	// Clients show the status of the engine, and its swarmd may be marked down later or not at all.
	switch {
	case force:
	case !ready(n) && ready(m.Swarmd) && slices.ContainsFunc(slices.Collect(s.TasksOn(m.Swarmd.GetId())), wanted):
		return model.Errorf(model.Precondition, "only the Docker Engine of node %.80q is down, and its swarmd still runs processes: "+
			"move them with 'swarmctl node drain %[1]s', or use --force", n.GetId())
	case ready(n):
		return model.Errorf(model.Precondition, "node %.80q is not down and can't be removed: a node is marked down three heartbeats after it stops or leaves; wait for that, or use --force", n.GetId())
	}
	return nil
}

// revokeCertificate records the node as removed, so that its certificate is rejected.
// Each record is a separate object, which keeps the cost of lookups and removals
// constant.
func revokeCertificate(tx *store.Tx, n *api.Node) error {
	end := timestamppb.New(tx.Now()) // for a node that never had a certificate
	if chain := n.GetCertificate().GetCertificate(); len(chain) > 0 {
		end = expiry(chain)
	}
	removed, err := model.NewRemovedNode(n.GetId(), end)
	if err != nil {
		return err
	}
	if _, taken := tx.Resources.Named(n.GetId()); taken {
		// A user's resource has this name. Removed nodes are looked up by ID anyway.
		removed.Annotations.Name = state.RemovedNodeKind + "." + n.GetId()
	}
	if _, known := tx.Resources.Get(n.GetId()); known {
		return nil
	}
	return collection.Put(tx, removed)
}

// expiry returns when a node's PEM certificate and its predecessors have all expired.
// It returns nil, meaning never, if the certificate cannot be parsed.
func expiry(certificate []byte) *timestamppb.Timestamp {
	cert, err := ca.Leaf(certificate)
	if err != nil {
		return nil
	}
	// An earlier certificate with the default lifetime may outlast this one.
	if longest := cert.NotBefore.Add(ca.DefaultLifetime); longest.After(cert.NotAfter) {
		return timestamppb.New(longest)
	}
	return timestamppb.New(cert.NotAfter)
}

// orphanNext runs orphanBatch for the first of the nodes that has unfinished tasks.
func orphanNext(tx *store.Tx, nodeIDs []string) (more bool, err error) {
	for i, id := range nodeIDs {
		if hasOrphans(tx.Snapshot, id) {
			more, err = orphanBatch(tx, id)
			return more || i < len(nodeIDs)-1, err
		}
	}
	return false, nil
}

// orphanBatch orphans one batch of a removed node's tasks and reports whether more
// remain.
func orphanBatch(tx *store.Tx, nodeID string) (more bool, err error) {
	var orphans []*api.Task
	size := 0
	for t := range tx.TasksOn(nodeID) {
		if !mayBeOrphan(t) {
			continue
		}
		size += proto.Size(t)
		if len(orphans) > 0 && (len(orphans) == maxTasksPerTx || size > maxTaskBytesPerTx) {
			more = true
			break
		}
		orphans = append(orphans, t)
	}
	for _, t := range orphans {
		status := &api.TaskStatus{}
		if t.GetStatus() != nil {
			status = model.Shallow(t.GetStatus())
		}
		status.State = api.TaskState_ORPHANED
		status.Message = orphanMessage
		status.Timestamp = timestamppb.New(tx.Now())
		t = model.Shallow(t)
		t.Status = status
		if err := tx.Update(t); err != nil {
			return false, err
		}
	}
	return more, nil
}

func hasOrphans(s *store.Snapshot, nodeID string) bool {
	for t := range s.TasksOn(nodeID) {
		if mayBeOrphan(t) {
			return true
		}
	}
	return false
}

func mayBeOrphan(t *api.Task) bool { return t.GetStatus().GetState() < api.TaskState_COMPLETE }
