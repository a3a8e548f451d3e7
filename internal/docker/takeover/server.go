package takeover

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/raft"
	"skep/rpc"
	"skep/store"
)

// callTimeout bounds one request to another manager or to the engine.
const callTimeout = 10 * time.Second

// Sessions is the leader's view of the nodes' connections.
type Sessions interface {
	// Forwarder returns the manager through which a node is connected, or "" for none.
	Forwarder(nodeID string) (managerID string, connected bool)
	// Disconnect makes a node pick a manager again.
	Disconnect(nodeID string)
}

// The arguments of Server.Steer. An engine averages each weight with the one that it had, and lowers it when a session
// ends. If no manager's weight is positive, it picks at random, and may try an unreachable one until it counts as down.
const (
	noPreference = 0
	preferSkep   = -100
	preferDocker = 256 // the maximum, which outweighs an earlier preferSkep
)

// Server implements skep.TakeoverServer. All exported fields are required.
type Server struct {
	skep.UnimplementedTakeoverServer
	NodeID string
	Store  *store.Store
	Now    func() time.Time
	Log    *slog.Logger
	// Raft returns the local member, or nil before it has joined.
	Raft func() *raft.Node
	// Leading reports whether the leader components run on this manager.
	Leading  func() bool
	Sessions Sessions
	// Steer sets the selection weight that nodes get for Docker's managers. Zero means that of Skep's.
	Steer func(dockerWeight int64)
	Dial  func(addr string) (*grpc.ClientConn, error)
	// Host describes this machine.
	Host func(context.Context) (*skep.DescribeHostResponse, error)

	running sync.Mutex // held during a command
}

// member is a raft member with its node.
type member struct {
	*api.RaftMember
	name   string
	docker bool
}

func (m member) leads() bool { return m.GetStatus().GetLeader() }

func (m member) reachable() bool {
	return m.GetStatus().GetReachability() == api.RaftMemberStatus_REACHABLE
}

// members returns the raft members, sorted by name.
func (s *Server) members() []member {
	var members []member
	state := s.Store.Read()
	for _, m := range s.Raft().Status().Members {
		n, _ := state.Nodes.Get(m.GetNodeId())
		members = append(members, member{m, cmp.Or(nameOf(pair.MachineOf(state.Nodes.Get, n).Engine), m.GetNodeId()), IsDockerManager(n)})
	}
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	return members
}

func (s *Server) find(match func(member) bool) (member, bool) {
	members := s.members()
	if i := slices.IndexFunc(members, match); i >= 0 {
		return members[i], true
	}
	return member{}, false
}

func hasNodeID(id string) func(member) bool {
	return func(m member) bool { return m.GetNodeId() == id }
}

// call runs f on a connection to m.
func (s *Server) call(ctx context.Context, m member, f func(context.Context, *grpc.ClientConn) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := s.Dial(m.GetAddr())
	if err != nil {
		return err
	}
	defer conn.Close()
	return f(ctx, conn)
}

func (s *Server) checkJoined() error {
	if self, _ := s.Store.Read().Nodes.Get(s.NodeID); s.Raft() == nil || !model.RunsSwarmd(self) {
		return model.Errorf(model.Unavailable, "this manager is still joining the swarm: try again, or see its log")
	}
	return nil
}

// Describe implements skep.TakeoverServer.
func (s *Server) Describe(ctx context.Context, _ *skep.DescribeHostRequest) (*skep.DescribeHostResponse, error) {
	if err := s.checkJoined(); err != nil {
		return nil, err
	}
	return s.Host(ctx)
}

// Yield implements skep.TakeoverServer.
func (s *Server) Yield(ctx context.Context, _ *skep.YieldRequest) (*skep.YieldResponse, error) {
	if err := s.checkJoined(); err != nil {
		return nil, err
	}
	to, ok := s.find(hasNodeID(rpc.Caller(ctx).NodeID))
	if !ok {
		return nil, model.Errorf(model.Precondition, "only a raft member can take leadership")
	}
	return &skep.YieldResponse{}, s.Raft().TransferLeadership(ctx, to.GetRaftId())
}

// Status implements skep.TakeoverServer.
func (s *Server) Status(ctx context.Context, _ *skep.TakeoverStatusRequest) (*skep.TakeoverStatusResponse, error) {
	if err := s.checkJoined(); err != nil {
		return nil, err
	}
	r := &skep.TakeoverStatusResponse{Phase: phaseOf(s.Store.Read())}
	var voters, reachable int32
	for _, m := range s.members() {
		up := s.probe(ctx, m)
		r.Managers = append(r.Managers, &skep.TakeoverManager{
			NodeId: pair.PublicID(s.Store.Read().Nodes.Get, m.GetNodeId()), Hostname: m.name, Addr: m.GetAddr(), Docker: m.docker, Leader: m.leads(), Reachable: up,
		})
		if !s.Raft().Learner(m.GetRaftId()) {
			voters++
			if up {
				reachable++
			}
		}
	}
	r.FaultTolerance = reachable - (voters/2 + 1)
	r.NextStep = s.nextStep(ctx, r.Phase)
	return r, nil
}

// probe reports whether m's raft service responds. Raft's own status is not enough: a
// follower exchanges no messages with Docker's followers.
func (s *Server) probe(ctx context.Context, m member) bool {
	return m.GetNodeId() == s.NodeID || s.call(ctx, m, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := api.NewHealthClient(conn).Check(ctx, &api.HealthCheckRequest{Service: "Raft"})
		return err
	}) == nil
}

func (s *Server) nextStep(ctx context.Context, p phase) string {
	switch p {
	case none:
		return "none: this swarm was not taken over from Docker"
	case finished:
		return "none; 'swarmctl takeover revert' hands the swarm back to Docker"
	case reverting:
		return "run 'swarmctl takeover revert' again, unless it is still running"
	case finishing:
		return "run 'swarmctl takeover finish' again, unless it is still running"
	}
	if _, blockers := s.planFinish(ctx); len(blockers) > 0 {
		return strings.Join(blockers, "; ")
	}
	return "run 'swarmctl takeover finish', or 'swarmctl takeover revert' to go back"
}

// host is a Skep manager with its engine.
type host struct {
	swarmd   string // node ID
	redirect pair.Redirect
	joinAddr string // not recorded
}

// hosts contacts every member. It returns the Skep managers by their engine's node ID,
// and what to do about the members that do not respond.
func (s *Server) hosts(ctx context.Context) (hosts map[string]host, blockers []string) {
	hosts = map[string]host{}
	for _, m := range s.members() {
		if m.docker {
			if !s.probe(ctx, m) {
				blockers = append(blockers, fmt.Sprintf("manager %s at %s is unreachable: start, unlock or demote it", m.name, m.GetAddr()))
			}
			continue
		}
		err := s.call(ctx, m, func(ctx context.Context, conn *grpc.ClientConn) error {
			r, err := skep.NewTakeoverClient(conn).Describe(ctx, &skep.DescribeHostRequest{})
			if id := r.GetEngineNodeId(); id != "" {
				hosts[id] = host{m.GetNodeId(), pair.Redirect{From: r.GetEngineSocket(), To: r.GetApiSocket(), SocketID: r.GetApiSocketId()}, r.GetEngineJoinAddr()}
			}
			return err
		})
		if err != nil {
			blockers = append(blockers, fmt.Sprintf("manager %s at %s is not ready (%s): start, unlock, upgrade or demote it", m.name, m.GetAddr(), status.Convert(err).Message()))
		}
	}
	return hosts, blockers
}
