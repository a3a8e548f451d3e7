package caserver

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"skep/api"
	"skep/ca"
	"skep/manager/issuer"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

const (
	// idAttempts is the number of IDs to try for a new node.
	idAttempts = 3
	// backlog is the size of a status request's change queue.
	backlog = 16
	// maxToken is longer than any join token.
	maxToken = 256
)

// Config configures a Server. Store and ClusterID are required.
type Config struct {
	Store *store.Store
	// ClusterID is the ID of the cluster object, and the organization of its
	// certificates.
	ClusterID string
	// NewID generates a node ID when the one derived from the CSR is taken. The default is a
	// random ID.
	NewID func() string
	// Waiting limits concurrent anonymous status requests per IP address. The default is 1024.
	Waiting int
	// CheckManager, if set, returns an error if a swarmd of that version may not join as a manager.
	CheckManager func(version string) error
}

// Server implements api.CAServer and api.NodeCAServer.
type Server struct {
	api.UnimplementedCAServer
	api.UnimplementedNodeCAServer
	cfg     Config
	members *rpc.Members
	waiting waitLimiter
}

// New returns a server.
func New(cfg Config) *Server {
	if cfg.NewID == nil {
		cfg.NewID = func() string { return model.NewID(rand.Reader) }
	}
	if cfg.CheckManager == nil {
		cfg.CheckManager = func(string) error { return nil }
	}
	if cfg.Waiting <= 0 {
		cfg.Waiting = defaultMaxWaiting
	}
	return &Server{cfg: cfg, members: rpc.NewMembers(cfg.Store, cfg.ClusterID), waiting: waitLimiter{limit: cfg.Waiting, byHost: make(map[string]int)}}
}

// Register adds both services.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	api.RegisterCAServer(r, s)
	api.RegisterNodeCAServer(r, s)
}

// GetRootCACertificate returns the root bundle, whose digest is part of the join tokens.
func (s *Server) GetRootCACertificate(context.Context, *api.GetRootCACertificateRequest) (*api.GetRootCACertificateResponse, error) {
	cluster, err := s.cluster()
	if err != nil {
		return nil, err
	}
	return &api.GetRootCACertificateResponse{Certificate: cluster.GetRootCa().GetCaCert()}, nil
}

// GetUnlockKey returns the unlock key, which is empty without autolock, and the cluster
// object's version. Only managers are authorized to call it.
func (s *Server) GetUnlockKey(context.Context, *api.GetUnlockKeyRequest) (*api.GetUnlockKeyResponse, error) {
	cluster, err := s.cluster()
	if err != nil {
		return nil, err
	}
	key, err := ca.UnlockKeyIn(cluster)
	if err != nil {
		return nil, err
	}
	return &api.GetUnlockKeyResponse{UnlockKey: key.Bytes(), Version: cluster.GetMeta().GetVersion()}, nil
}

// IssueNodeCertificate accepts a CSR. It is a renewal if the caller has a certificate of
// this swarm, and a join otherwise.
func (s *Server) IssueNodeCertificate(ctx context.Context, r *api.IssueNodeCertificateRequest) (*api.IssueNodeCertificateResponse, error) {
	if len(r.GetCsr()) == 0 {
		return nil, model.Errorf(model.Invalid, "issue a node certificate: the request has no CSR")
	}
	if err := ca.CheckRequest(r.GetCsr()); err != nil {
		return nil, err
	}
	caller := rpc.Caller(ctx)
	if caller.NodeID != "" && caller.Org == s.cfg.ClusterID && (caller.Is(ca.WorkerOU) || caller.Is(ca.ManagerOU)) {
		return s.renew(ctx, caller.NodeID, r.GetCsr())
	}
	return s.join(ctx, r)
}

// renew requests a new certificate for an existing node. It is idempotent.
func (s *Server) renew(ctx context.Context, nodeID string, csr []byte) (*api.IssueNodeCertificateResponse, error) {
	if _, _, removed := s.members.Node(nodeID); removed {
		return nil, model.Errorf(model.Denied, "renew a certificate: node %s was removed from the swarm: it must leave and join again", nodeID)
	}
	node, err := issuer.Renew(ctx, s.cfg.Store, nodeID, csr)
	if err != nil {
		return nil, err
	}
	return &api.IssueNodeCertificateResponse{NodeId: node.GetId(), NodeMembership: node.GetSpec().GetMembership()}, nil
}

// join creates a node for a request with a valid join token.
func (s *Server) join(ctx context.Context, r *api.IssueNodeCertificateRequest) (*api.IssueNodeCertificateResponse, error) {
	role, err := s.admit(ctx, r.GetToken())
	if err != nil {
		return nil, err
	}
	if _, known := api.NodeSpec_Availability_name[int32(r.GetAvailability())]; !known {
		return nil, model.Errorf(model.Invalid, "join: unknown availability %d: use active, pause or drain", r.GetAvailability())
	}
	// Deriving the ID from the CSR makes a retry after a lost response idempotent.
	id := idOf(r.GetCsr(), role)
	for attempt := 1; ; attempt++ {
		err := s.create(ctx, id, role, r)
		if model.KindOf(err) == model.Exists && attempt < idAttempts {
			id = s.cfg.NewID()
			continue
		}
		if err != nil {
			return nil, err
		}
		return &api.IssueNodeCertificateResponse{NodeId: id, NodeMembership: api.NodeSpec_ACCEPTED}, nil
	}
}

// create adds the node unless the same request already did. It returns Exists if id belongs
// to another node, including a removed one.
func (s *Server) create(ctx context.Context, id string, role api.NodeRole, r *api.IssueNodeCertificateRequest) error {
	if _, _, removed := s.members.Node(id); removed {
		return model.Errorf(model.Exists, "join: node %s was removed", id)
	}
	return s.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		if n, ok := tx.Nodes.Get(id); ok && n.GetRole() == role && issuer.Asked(n, r.GetCsr()) {
			return nil
		}
		cluster, _ := tx.Clusters.Get(s.cfg.ClusterID)
		return tx.Create(&api.Node{
			Id:   id,
			Role: role,
			// Docker Engines read the port from their node. It never changes for a cluster.
			VXLANUDPPort: cluster.GetVXLANUDPPort(),
			Spec:         &api.NodeSpec{DesiredRole: role, Membership: api.NodeSpec_ACCEPTED, Availability: r.GetAvailability()},
			Certificate: &api.Certificate{
				Csr: r.GetCsr(), Cn: id, Role: role,
				Status: &api.IssuanceStatus{State: api.IssuanceStatus_PENDING},
			},
		})
	})
}

// idOf derives a node ID from a CSR and a role. The CSR's key provides the randomness.
func idOf(csr []byte, role api.NodeRole) string {
	sum := sha256.Sum256(append([]byte(ca.OU(role)), csr...))
	return model.NewID(bytes.NewReader(sum[:]))
}

// admit returns the role that token grants.
func (s *Server) admit(ctx context.Context, token string) (api.NodeRole, error) {
	cluster, err := s.cluster()
	if err != nil {
		return 0, err
	}
	tokens := cluster.GetRootCa().GetJoinTokens()
	if len(token) > maxToken {
		token = ""
	}
	// Always compare both, so that timing reveals nothing.
	manager, worker := ca.SameToken(token, tokens.GetManager()), ca.SameToken(token, tokens.GetWorker())
	switch {
	case manager && skepVersion(ctx) == "":
		return 0, model.Errorf(model.Precondition,
			"join: this swarm does not accept Docker Engines as managers: use the worker token from 'swarmctl cluster join-token worker'")
	case manager:
		return api.NodeRole_MANAGER, s.cfg.CheckManager(skepVersion(ctx))
	case worker:
		return api.NodeRole_WORKER, nil
	}
	// Same text as SwarmKit. Docker shows it to the user.
	return 0, model.Errorf(model.Invalid, "A valid join token is necessary to join this cluster")
}

// skepVersion returns the version of Skep that the caller reports, or "" for a Docker Engine.
func skepVersion(ctx context.Context) string {
	if version := metadata.ValueFromIncomingContext(ctx, ca.VersionMetadata); len(version) > 0 {
		return version[0]
	}
	return ""
}

// NodeCertificateStatus waits until a node's certificate is issued or has failed. Anonymous
// callers are subject to Config.Waiting.
func (s *Server) NodeCertificateStatus(ctx context.Context, r *api.NodeCertificateStatusRequest) (*api.NodeCertificateStatusResponse, error) {
	id := r.GetNodeId()
	if id == "" {
		return nil, model.Errorf(model.Invalid, "certificate status: node ID is required")
	}
	caller := rpc.Caller(ctx)
	member := caller.NodeID != "" && caller.Org == s.cfg.ClusterID
	if member {
		if _, _, removed := s.members.Node(caller.NodeID); removed {
			return nil, model.Errorf(model.Denied, "certificate status: node %s was removed from the swarm: it must leave and join again", caller.NodeID)
		}
	}
	if resp, err := finalStatus(s.cfg.Store.Read(), id); resp != nil || err != nil {
		return resp, err
	}
	if !member && !caller.Local {
		done, err := s.waiting.enter(caller.Addr)
		if err != nil {
			return nil, err
		}
		defer done()
	}
	head, sub := s.cfg.Store.Subscribe(backlog, store.ObjectKey(store.KindNode, id))
	defer sub.Close()
	for {
		if resp, err := finalStatus(head, id); resp != nil || err != nil {
			return resp, err
		}
		select {
		case <-sub.Ready():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		// Only the latest state matters.
		if _, resync := sub.Take(); resync {
			head = sub.Resync()
		} else {
			head = s.cfg.Store.Read()
		}
	}
}

// finalStatus returns the response for a node, or nil while its request is pending.
func finalStatus(head *store.Snapshot, id string) (*api.NodeCertificateStatusResponse, error) {
	node, ok := head.Nodes.Get(id)
	if !ok {
		return nil, model.Errorf(model.NotFound, "certificate status: node %.64q not found", id)
	}
	cert := node.GetCertificate()
	switch cert.GetStatus().GetState() {
	case api.IssuanceStatus_ISSUED, api.IssuanceStatus_FAILED, api.IssuanceStatus_ROTATE:
		return &api.NodeCertificateStatusResponse{Status: cert.GetStatus(), Certificate: cert}, nil
	default:
		return nil, nil
	}
}

func (s *Server) cluster() (*api.Cluster, error) {
	cluster, ok := s.cfg.Store.Read().Clusters.Get(s.cfg.ClusterID)
	if !ok || len(cluster.GetRootCa().GetCaCert()) == 0 {
		return nil, model.Errorf(model.Unavailable, "the certificate authority of this swarm is still starting: try again")
	}
	return cluster, nil
}
