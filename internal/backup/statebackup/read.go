package statebackup

import (
	"context"
	"fmt"
	"io"
	"time"

	"skep/api"
	"skep/ca"
	"skep/internal/backup/backupkey"
	"skep/manager/rotator"
	"skep/model"
	"skep/store"
)

// Backup is the verified content of a backup file.
type Backup struct {
	Created time.Time
	// RaftIDs lists all members that the old raft group had.
	RaftIDs []uint64
	// State is the saved state, with every manager except Node demoted.
	State   *store.Snapshot
	Cluster *api.Cluster
	// SavedVersion is the version of the state as it was saved.
	SavedVersion uint64

	// The remaining fields describe the manager that took the backup. Its certificate may have
	// expired.
	Node        *api.Node
	Addr        string
	Root        *ca.Root
	Certificate *ca.Certificate
}

// Read decrypts and verifies a whole backup in memory.
func Read(ctx context.Context, r io.Reader, secretKey string, now time.Time) (*Backup, error) {
	key, err := backupkey.Parse(secretKey)
	if err != nil {
		return nil, err
	}
	s := store.NewLocal(store.Config{Now: func() time.Time { return now }})
	h, err := decode(r, key, s)
	if err != nil {
		return nil, err
	}
	b, err := verify(h, s.Read(), now)
	if err != nil {
		return nil, err
	}
	if err := s.Update(ctx, func(tx *store.Tx) error { return rotator.DemoteExcept(tx, b.Node.GetId()) }); err != nil {
		return nil, fmt.Errorf("demote the other managers: %w", err)
	}
	b.State = s.Read()
	return b, nil
}

// verify checks that h identifies a manager of the swarm in state.
func verify(h header, state *store.Snapshot, now time.Time) (*Backup, error) {
	root, err := ca.ParseRoot([]byte(h.Root), now)
	if err != nil {
		return nil, err
	}
	key, err := ca.ParseKey([]byte(h.Key))
	if err != nil {
		return nil, err
	}
	cert, err := ca.NewCertificate(root, []byte(h.Certificate), key)
	if err != nil {
		return nil, err
	}
	cluster, found := state.Clusters.Get(cert.ClusterID)
	node, _ := state.Nodes.Get(cert.NodeID)
	if !found || cert.Role != api.NodeRole_MANAGER || node.GetSpec().GetDesiredRole() != api.NodeRole_MANAGER {
		return nil, model.Errorf(model.Precondition, "node %s is being demoted or is not a manager of this swarm: back up another manager", cert.NodeID)
	}
	return &Backup{
		Created: h.Created, RaftIDs: h.RaftIDs, State: state, Cluster: cluster, SavedVersion: state.Version(),
		Node: node, Addr: h.Addr, Root: root, Certificate: cert,
	}, nil
}
