package raftserver

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/ca"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

const (
	// healthTimeout bounds the dial-back to a joining manager.
	healthTimeout = 5 * time.Second
	// rollbackTimeout bounds the removal of a member that was demoted while joining. If it expires,
	// manager/rotator removes the member later.
	rollbackTimeout = 5 * time.Second
)

// Group is the raft membership that Join and Leave modify.
type Group interface {
	// ID returns the local member's raft ID.
	ID() uint64
	// Members returns all members and their reachability.
	Members() []*api.RaftMember
	// Learners returns the raft IDs of non-voting members.
	Learners() []uint64
	// Removed returns the raft IDs of former members, which are never reused.
	Removed() []uint64
	// AddMember returns once the change is applied locally.
	AddMember(ctx context.Context, member *api.RaftMember) error
	// UpdateMember changes a member's address.
	UpdateMember(ctx context.Context, member *api.RaftMember) error
	// RemoveMember returns a Precondition error if the removal would lose quorum.
	RemoveMember(ctx context.Context, raftID uint64) error
	// TransferLeadership picks the best target if to is 0.
	TransferLeadership(ctx context.Context, to uint64) error
}

// Membership implements api.RaftMembershipServer. Its calls are routed to the leader. Group,
// Store and Dial are required.
//
// Membership changes are serialized, so a repeated Join adds one member. The dial-back to a
// joining manager runs outside that lock.
type Membership struct {
	api.UnimplementedRaftMembershipServer
	Group Group
	Store *store.Store
	// Dial connects, possibly lazily, to another manager with this manager's certificate. Membership
	// closes the connection.
	Dial func(addr string) (*grpc.ClientConn, error)
	// NewRaftID returns an unused ID from 1 to 2⁶³-1. The default is random.
	NewRaftID func() uint64
	// AdmitsEngines, if set, reports whether Docker's managers may join, as during a takeover.
	AdmitsEngines func() bool
	// CheckVersion, if set, returns an error if a swarmd of that version may not join.
	CheckVersion func(version string) error

	once sync.Once
	sem  chan struct{} // capacity 1; held while changing membership
}

// Join adds the caller as a member, or updates its address if it already is one.
func (s *Membership) Join(ctx context.Context, r *api.JoinRequest) (*api.JoinResponse, error) {
	caller := rpc.Caller(ctx)
	if caller.NodeID == "" {
		return nil, model.Errorf(model.Denied, "joining the raft cluster requires a manager certificate")
	}
	addr, err := resolve(r.GetAddr(), caller.Addr)
	if err != nil {
		return nil, err
	}
	if err := s.mayJoin(ctx, caller.NodeID); err != nil {
		return nil, err
	}
	if err := s.dialBack(ctx, addr, caller.NodeID); err != nil {
		return nil, err
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	raftID, err := s.add(ctx, caller.NodeID, addr)
	if err != nil {
		return nil, err
	}
	// Check again: a concurrent demotion or removal would not have seen the new member.
	if err := s.mayJoin(ctx, caller.NodeID); err != nil {
		// Roll back even if the caller has disconnected.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
		defer cancel()
		if failed := s.Group.RemoveMember(ctx, raftID); failed != nil {
			return nil, model.Errorf(model.Unavailable, "%w; roll back the join: %w", err, failed)
		}
		return nil, err
	}
	return &api.JoinResponse{RaftId: raftID, Members: s.Group.Members(), RemovedMembers: s.Group.Removed()}, nil
}

// add adds a member or updates its address. It is idempotent.
func (s *Membership) add(ctx context.Context, nodeID, addr string) (raftID uint64, err error) {
	members := s.Group.Members()
	for _, m := range members {
		if m.GetNodeId() != nodeID {
			continue
		}
		if m.GetAddr() == addr {
			return m.GetRaftId(), nil
		}
		return m.GetRaftId(), s.Group.UpdateMember(ctx, &api.RaftMember{RaftId: m.GetRaftId(), NodeId: nodeID, Addr: addr})
	}
	for _, m := range members {
		if m.GetAddr() == addr {
			return 0, model.Errorf(model.Precondition, "join as manager at %s: node %s is a manager at this address already; remove that node if it is gone, or set another --advertise-remote-api", addr, m.GetNodeId())
		}
	}
	raftID = s.newRaftID(members)
	return raftID, s.Group.AddMember(ctx, &api.RaftMember{RaftId: raftID, NodeId: nodeID, Addr: addr})
}

func (s *Membership) newRaftID(members []*api.RaftMember) uint64 {
	for {
		id := randomRaftID
		if s.NewRaftID != nil {
			id = s.NewRaftID
		}
		got := id()
		used := slices.ContainsFunc(members, func(m *api.RaftMember) bool { return m.GetRaftId() == got })
		if got != 0 && !used && !slices.Contains(s.Group.Removed(), got) {
			return got
		}
	}
}

func randomRaftID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.LittleEndian.Uint64(b[:]) >> 1
}

// mayJoin returns an error unless the node has the manager role and runs a swarmd that is recent enough.
func (s *Membership) mayJoin(ctx context.Context, nodeID string) error {
	n, ok := s.Store.Proposed().Nodes.Get(nodeID)
	switch {
	case !ok:
		return model.Errorf(model.Denied, "node %s is not part of this swarm, or was removed from it: leave and join again with a token", nodeID)
	case n.GetRole() != api.NodeRole_MANAGER:
		return model.Errorf(model.Denied, "node %s is a worker: it cannot join the managers; promote it first", nodeID)
	case n.GetSpec().GetDesiredRole() != api.NodeRole_MANAGER:
		return model.Errorf(model.Denied, "node %s is being demoted: it cannot join the managers; promote it first", nodeID)
	}
	if version := metadata.ValueFromIncomingContext(ctx, ca.VersionMetadata); len(version) > 0 {
		if s.CheckVersion == nil {
			return nil
		}
		return s.CheckVersion(version[0])
	}
	// A node without a description was already checked when its manager certificate was issued.
	if n.GetDescription() == nil {
		return nil
	}
	if model.CheckPromotion(n) != nil && (s.AdmitsEngines == nil || !s.AdmitsEngines()) {
		return model.Errorf(model.Precondition, "node %s runs a Docker Engine, whose manager is not compatible with Skep; join it as a worker", nodeID)
	}
	return nil
}

// dialBack verifies that the manager at addr is reachable, is nodeID and is ready for raft.
func (s *Membership) dialBack(ctx context.Context, addr, nodeID string) error {
	unreachable := func(cause error) error {
		return model.Errorf(model.Precondition, "the leader cannot reach the new manager at %s: %s; set --advertise-remote-api to a reachable address and open that port in the firewall", addr, status.Convert(cause).Message())
	}
	conn, err := s.Dial(addr)
	if err != nil {
		return unreachable(err)
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	var remote peer.Peer
	resp, err := api.NewHealthClient(conn).Check(ctx, &api.HealthCheckRequest{Service: PartRaft}, grpc.Peer(&remote), grpc.WaitForReady(true))
	if err != nil {
		return unreachable(err)
	}
	if got, _ := remote.AuthInfo.(ca.Peer); got.NodeID != nodeID {
		return model.Errorf(model.Precondition, "%s belongs to node %.80q, not node %s that is joining: set --advertise-remote-api", addr, got.NodeID, nodeID)
	}
	if resp.GetStatus() != api.HealthCheckResponse_SERVING {
		return model.Errorf(model.Unavailable, "the new manager at %s is not ready for raft yet (%v): try again", addr, resp.GetStatus())
	}
	return nil
}

// Leave removes the caller from raft. On the control socket, the caller is the local manager.
func (s *Membership) Leave(ctx context.Context, r *api.LeaveRequest) (*api.LeaveResponse, error) {
	if r.GetNode() == nil {
		return nil, model.Errorf(model.Invalid, "leave: node.raft_id is required")
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	caller, raftID := rpc.Caller(ctx), r.GetNode().GetRaftId()
	members := s.Group.Members()
	i := slices.IndexFunc(members, func(m *api.RaftMember) bool { return m.GetRaftId() == raftID })
	switch {
	case i < 0 && slices.Contains(s.Group.Removed(), raftID):
		return &api.LeaveResponse{}, nil // already removed
	case i < 0:
		return nil, model.Errorf(model.NotFound, "raft member %x is unknown", raftID)
	case caller.NodeID == "" || members[i].GetNodeId() != caller.NodeID:
		return nil, model.Errorf(model.Denied, "raft member %x is another node: a manager can only remove itself; demote the other node instead", raftID)
	}
	if q := model.QuorumWithout(members, append(slices.Clip(s.Group.Learners()), raftID)...); q.Left == 0 {
		return nil, model.Errorf(model.Precondition, "the last manager cannot leave: promote another node first")
	} else if !q.HasMajority() {
		return nil, model.Errorf(model.Precondition, "without this manager %d of %d would be reachable and the swarm would lose quorum: restore the others or promote a node first", q.Reachable, q.Left)
	}
	if raftID == s.Group.ID() {
		if err := s.Group.TransferLeadership(ctx, 0); err != nil {
			return nil, err
		}
		return nil, model.Errorf(model.Unavailable, "leadership was transferred: retry the request with the new leader")
	}
	if err := s.Group.RemoveMember(ctx, raftID); err != nil {
		return nil, err
	}
	return &api.LeaveResponse{}, nil
}

// lock acquires the membership lock, or fails when ctx is done.
func (s *Membership) lock(ctx context.Context) (unlock func(), err error) {
	s.once.Do(func() { s.sem = make(chan struct{}, 1) })
	select {
	case s.sem <- struct{}{}:
		return func() { <-s.sem }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// resolve validates an advertised address and replaces an unspecified host with the caller's
// source address.
func resolve(addr, from string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", model.Errorf(model.Invalid, "join as manager at %.80q: expected HOST:PORT; set --advertise-remote-api", addr)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", model.Errorf(model.Invalid, "join as manager at %.80q: the port must be between 1 and 65535; set --advertise-remote-api", addr)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		observed, _, err := net.SplitHostPort(from)
		if seen := net.ParseIP(observed); err != nil || seen == nil || seen.IsUnspecified() {
			return "", model.Errorf(model.Invalid, "join as manager at %.80q: the host is unspecified and the source address is unknown; set --advertise-remote-api", addr)
		}
		host = observed
	}
	if len(host) > 253 {
		return "", model.Errorf(model.Invalid, "join as manager: the host name is too long (%d characters); set --advertise-remote-api", len(host))
	}
	return net.JoinHostPort(host, port), nil
}
