package netcheck

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/encryption"
	"skep/internal/network/netfault"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// interval is the time between the starts of two rounds. While a fault is suspected, it is linkSettling.
	interval = time.Minute
	// joinDelay lets an engine start its gossip, and the nodes find a new leader.
	joinDelay = 5 * time.Second
	// maxRoundTime is the longest that a round can take, and so the longest that a caller waits for its turn.
	maxRoundTime = (1 + 2*passes) * (stepTimeout + transitTime)
)

// Converse returns a function that sends a message to the swarmd of a machine and returns its reply. All its
// calls share one stream, which ends with the context.
type Converse func(context.Context, pair.Machine) func(*skep.ManagerMessage) (*skep.NodeMessage, error)

// Config configures a Server. All fields are required.
type Config struct {
	Store    *store.Store
	Converse Converse
	// Problems returns the problems that the health report has for some findings.
	Problems func(*store.Snapshot, *skep.NetworkFindings) []*skep.Problem
	Log      *slog.Logger
}

// Server runs the checks, and implements the NetworkChecks service.
type Server struct {
	skep.UnimplementedNetworkChecksServer
	cfg     Config
	demands chan chan<- outcome
	// latest is the last round of this leader, without problems. It is never modified.
	latest atomic.Pointer[skep.CheckNetworkResponse]
}

type outcome struct {
	response *skep.CheckNetworkResponse
	err      error
}

// New returns a Server, which needs Run.
func New(cfg Config) *Server { return &Server{cfg: cfg, demands: make(chan chan<- outcome)} }

// CheckNetwork implements skep.NetworkChecksServer.
func (s *Server) CheckNetwork(ctx context.Context, r *skep.CheckNetworkRequest) (*skep.CheckNetworkResponse, error) {
	if r.GetCached() {
		return s.cached(), nil
	}
	done := make(chan outcome, 1)
	select {
	case s.demands <- done:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(maxRoundTime):
		return nil, errNotLeading
	}
	select {
	case o := <-done:
		if o.err != nil {
			return nil, o.err
		}
		// The caller wants to know what is true now. Closed ports still have to last, as they are normal in a deploy.
		snapshot, response := s.cfg.Store.Read(), proto.CloneOf(o.response)
		findings := netfault.Stored(snapshot)
		findings.Links = slices.DeleteFunc(sortedLinks(netfault.NewMatrix(append(findings.Links, response.Links...))), netfault.Clean)
		response.Problems = s.cfg.Problems(snapshot, findings)
		return response, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

var errNotLeading = model.Errorf(model.Unavailable, "the leader changed during the check: try again")

func (s *Server) cached() *skep.CheckNetworkResponse {
	snapshot := s.cfg.Store.Read()
	response := proto.CloneOf(s.latest.Load())
	if response == nil {
		response = responseOf(snapshot, membersOf(snapshot), nil)
	}
	response.Problems = s.cfg.Problems(snapshot, netfault.Stored(snapshot))
	return response
}

func responseOf(s *store.Snapshot, members []*member, links []*skep.ProbedLink) *skep.CheckNetworkResponse {
	response := &skep.CheckNetworkResponse{
		Links: links, Sampled: len(active(members))/2 > peersPerSide, DataPathPort: netfault.DataPathPort(s),
	}
	for _, m := range members {
		response.Nodes = append(response.Nodes, m.ProbedNode)
	}
	return response
}

// Run checks the network until ctx is done. Only the leader runs it.
func (s *Server) Run(ctx context.Context) error {
	defer s.latest.Store(nil)
	needsRound := func(c store.Change) bool { return joined(c) || tunnelsChanged(c) }
	_, joins := s.cfg.Store.SubscribeWhere(needsRound, 1, store.KindKey(store.KindNode), store.KindKey(store.KindResource))
	defer joins.Close()
	var suspected suspects
	var began time.Time
	due := time.Now().Add(joinDelay)
	for turn := 0; ; {
		var callers []chan<- outcome
		select {
		case <-ctx.Done():
			return nil
		case <-joins.Ready():
			if _, resync := joins.Take(); resync {
				joins.Resync()
			}
			// Many joins share a round.
			due = time.Now().Add(min(time.Until(due), max(joinDelay, linkSettling-time.Since(began))))
			continue
		case first := <-s.demands:
			callers = s.waitingCallers(first)
		case <-time.After(time.Until(due)):
		}
		began = time.Now()
		response, err := s.check(ctx, &suspected, turn, len(callers) > 0)
		if ctx.Err() != nil {
			err = errNotLeading
		} else if err != nil && len(callers) == 0 {
			s.cfg.Log.WarnContext(ctx, "failed to check the network", slog.Any("error", err))
		}
		for _, caller := range callers {
			caller <- outcome{response, err}
		}
		turn++
		if due = began.Add(interval); suspected.exist() {
			due = began.Add(linkSettling)
		}
	}
}

// waitingCallers returns first and all who wait behind it, so that they share a round.
func (s *Server) waitingCallers(first chan<- outcome) []chan<- outcome {
	for callers := []chan<- outcome{first}; ; {
		select {
		case next := <-s.demands:
			callers = append(callers, next)
		default:
			return callers
		}
	}
}

// joined reports whether a node has been paired, or has become ready.
func joined(c store.Change) bool {
	old, _ := c.Old.(*api.Node)
	now, _ := c.New.(*api.Node)
	ready := func(n *api.Node) bool { return n.GetStatus().GetState() == api.NodeStatus_READY }
	return pair.EngineID(old) != pair.EngineID(now) || ready(now) && !ready(old)
}

// check runs a round and stores the changes to the findings.
func (s *Server) check(ctx context.Context, suspected *suspects, turn int, demanded bool) (*skep.CheckNetworkResponse, error) {
	began, snapshot := time.Now(), s.cfg.Store.Read()
	r := round{needs: needsOf(snapshot), members: membersOf(snapshot), tunnels: encryption.Read(snapshot)}
	var links []*skep.ProbedLink
	if demanded || len(active(r.members)) > 1 || len(r.published) > 0 {
		var err error
		if links, err = r.run(ctx, s.cfg.Converse, turn, suspected.watched(netfault.Stored(snapshot))); err != nil {
			return nil, err
		}
	}
	response := responseOf(snapshot, r.members, links)
	response.CheckedAt = timestamppb.New(began)
	s.latest.Store(response)

	stored, _ := collection.NetworkFindings().Get(snapshot, state.NetworkFindingsKind)
	findings := suspected.settle(stored, r.members, links, began)
	findings.Trials = settleTrials(stored.GetTrials(), r.trials, r.tunnels)
	if proto.Equal(findings, stored) || proto.Size(findings)+proto.Size(stored) == 0 {
		return response, nil
	}
	err := s.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		if proto.Size(findings) > 0 {
			return collection.NetworkFindings().Put(tx, findings)
		}
		_, err := collection.NetworkFindings().Remove(tx, state.NetworkFindingsKind)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("store the findings: %w", err)
	}
	return response, nil
}
