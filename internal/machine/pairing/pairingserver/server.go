package pairingserver

import (
	"context"
	"crypto/subtle"
	"path"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// Server implements skep.PairingServer. All fields are required.
type Server struct {
	skep.UnimplementedPairingServer
	Store     *store.Store
	ClusterID string
	// Challenge reports whether proof is the engine's current challenge, and uses it up.
	// Otherwise it sends the engine a challenge.
	Challenge func(engineID, proof string) (bool, error)
	// Members returns the managers.
	Members func() []*api.RaftMember
	// RemoveNode removes a node, even if it is not down.
	RemoveNode func(ctx context.Context, id string) error
}

// EngineToken implements skep.PairingServer.
func (s *Server) EngineToken(ctx context.Context, r *skep.EngineTokenRequest) (*skep.EngineTokenResponse, error) {
	snapshot := s.Store.Read()
	swarmd, err := callerNode(ctx, snapshot)
	if err != nil {
		return nil, err
	}
	cluster, _ := snapshot.Clusters.Get(s.ClusterID)
	token := cluster.GetRootCa().GetJoinTokens().GetWorker()
	if !calledByManager(ctx, swarmd) && subtle.ConstantTimeCompare([]byte(token), []byte(r.GetToken())) != 1 {
		return nil, model.Errorf(model.Denied, "a worker needs the current worker token to join its engine: restart swarmd with --join-addr and, in $SWARM_JOIN_TOKEN or --join-token-file, the token from 'swarmctl cluster join-token worker'")
	}
	return &skep.EngineTokenResponse{Token: token}, nil
}

// Pair implements skep.PairingServer.
func (s *Server) Pair(ctx context.Context, r *skep.PairRequest) (*skep.PairResponse, error) {
	if err := checkRequest(r); err != nil {
		return nil, err
	}
	if r.GetSurvivor() {
		return &skep.PairResponse{}, s.adopt(ctx, r.GetEngineNodeId())
	}
	c, err := newClaim(ctx, s.Store.Read(), r)
	if err != nil {
		return nil, err
	}
	if c.stored() {
		return &skep.PairResponse{Paired: true}, s.storeReport(ctx, c.swarmd, state.OpenPorts(r.GetOpenPorts()))
	}
	if verified, err := s.Challenge(r.GetEngineNodeId(), r.GetProof()); err != nil || !verified {
		return &skep.PairResponse{}, err
	}
	onlyManager := s.onlyManager()
	err = s.Store.Update(ctx, func(tx *store.Tx) error {
		c, err := newClaim(ctx, tx.Snapshot, r)
		if err != nil {
			return err
		}
		return updateAll(tx, c.writes(tx.Snapshot, onlyManager))
	})
	return &skep.PairResponse{Paired: err == nil}, err
}

// storeReport records the caller's loopback ports, and where it found the manager. Every check of an engine repeats
// them, which corrects a record that an older leader or a restore has changed.
func (s *Server) storeReport(ctx context.Context, caller *api.Node, open state.OpenPorts) error {
	onlyManager := s.onlyManager()
	if stored := pair.RecordOf(caller); stored.OpenPorts == open && stored.OnlyManager == onlyManager {
		return nil
	}
	return s.Store.Update(ctx, func(tx *store.Tx) error {
		swarmd, err := callerNode(ctx, tx.Snapshot)
		if err != nil {
			return err
		}
		record := pair.RecordOf(swarmd)
		record.OpenPorts, record.OnlyManager = open, onlyManager
		return tx.Update(pair.WithRecord(swarmd, record))
	})
}

// onlyManager returns the address of the swarm's manager, or "" if it has several.
func (s *Server) onlyManager() string {
	if members := s.Members(); len(members) == 1 {
		return members[0].GetAddr()
	}
	return ""
}

func checkRequest(r *skep.PairRequest) error {
	if len(r.GetOpenPorts()) > state.MaxOpenPortsLen {
		return model.Errorf(model.Invalid, "open_ports is limited to %d bytes", state.MaxOpenPortsLen)
	}
	longest := max(len(r.GetEngineSocket()), len(r.GetApiSocket()), len(r.GetApiSocketId()),
		len(r.GetReadSocket()), len(r.GetReadSocketId()))
	if longest > pair.MaxValueLen {
		return model.Errorf(model.Invalid, "socket paths and IDs are limited to %d bytes", pair.MaxValueLen)
	}
	if len(r.GetImagesProblem()) > pair.MaxValueLen {
		return model.Errorf(model.Invalid, "images_problem is limited to %d bytes", pair.MaxValueLen)
	}
	if r.GetApiSocket() != "" && (!path.IsAbs(r.GetApiSocket()) || !path.IsAbs(r.GetEngineSocket())) {
		return model.Errorf(model.Invalid, "engine_socket and api_socket must be absolute paths")
	}
	if r.GetReadSocket() != "" && !path.IsAbs(r.GetReadSocket()) {
		return model.Errorf(model.Invalid, "read_socket must be an absolute path")
	}
	return nil
}

// Unpair implements skep.PairingServer.
func (s *Server) Unpair(ctx context.Context, _ *skep.UnpairRequest) (*skep.UnpairResponse, error) {
	return &skep.UnpairResponse{}, s.Store.Update(ctx, func(tx *store.Tx) error {
		swarmd, err := callerNode(ctx, tx.Snapshot)
		if err != nil {
			return err
		}
		return updateAll(tx, append(unlinkPartner(tx.Snapshot, swarmd), pair.WithRecord(swarmd, pair.Record{})))
	})
}

// ReportEngine implements skep.PairingServer.
func (s *Server) ReportEngine(ctx context.Context, r *skep.ReportEngineRequest) (*skep.ReportEngineResponse, error) {
	if max(len(r.GetProblem()), len(r.GetProblemCode())) > pair.MaxValueLen {
		return nil, model.Errorf(model.Invalid, "the problem description is limited to %d bytes", pair.MaxValueLen)
	}
	return &skep.ReportEngineResponse{}, s.Store.Update(ctx, func(tx *store.Tx) error {
		swarmd, err := callerNode(ctx, tx.Snapshot)
		if err != nil {
			return err
		}
		record := pair.RecordOf(swarmd)
		record.Problem, record.AddressMismatch = r.GetProblem(), r.GetAddressMismatch()
		record.ProblemCode = pair.ProblemCode(r.GetProblemCode())
		return tx.Update(pair.WithRecord(swarmd, record))
	})
}

// callerNode returns the node of the calling swarmd.
func callerNode(ctx context.Context, s *store.Snapshot) (*api.Node, error) {
	id := rpc.Caller(ctx).NodeID
	n, _ := s.Nodes.Get(id)
	if !model.RunsSwarmd(n) || pair.RecordOf(n).Swarmd != "" {
		return nil, model.Errorf(model.Denied, "node %.80q has not registered as a swarmd, so it cannot manage a pairing", id)
	}
	return n, nil
}

func calledByManager(ctx context.Context, swarmd *api.Node) bool {
	return rpc.Caller(ctx).Is(ca.ManagerOU) && isManager(swarmd)
}

// isManager reports whether n is a manager that is not being demoted.
func isManager(n *api.Node) bool {
	return n.GetRole() == api.NodeRole_MANAGER && n.GetSpec().GetDesiredRole() == api.NodeRole_MANAGER
}

func updateAll(tx *store.Tx, objects []store.Object) error {
	for _, o := range objects {
		if err := tx.Update(o); err != nil {
			return err
		}
	}
	return nil
}
