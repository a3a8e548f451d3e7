package inventory

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

// A caller waits for currentTimeout, or for sizeTimeout if the engines measure their volumes.
const currentTimeout, sizeTimeout = 5 * time.Second, 5 * time.Minute

// MaxReportBytes bounds what one node adds to the replicated state.
const MaxReportBytes = 256 << 10

// Server collects the reports and implements the LocalVolumes service. All fields but ForStack are required.
type Server struct {
	skep.UnimplementedLocalVolumesServer
	Store *store.Store
	Ask   swarmds.Ask
	Log   *slog.Logger
	// ForStack, if set, returns a context that limits a request to the machines that matter for a project.
	ForStack func(ctx context.Context, stack string) context.Context
}

// ask returns the report of a machine. An error continues a sentence about the node.
func (s *Server) ask(
	ctx context.Context, m pair.Machine, request *skep.NodeTakeInventory, timeout time.Duration,
) (*skep.VolumeReport, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request = proto.CloneOf(request) // a caller may send one request to several machines at once
	request.EngineNodeId = m.Engine.GetId()
	reply, err := s.Ask(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_TakeInventory{TakeInventory: request}})
	switch report := reply.GetInventory(); {
	case err != nil && ctx.Err() != nil:
		return nil, model.Errorf(model.Unavailable, "its swarmd sent no reply within %v", timeout)
	case err != nil:
		return nil, model.Errorf(model.KindOf(err), "%.500s", err.Error())
	case report == nil || proto.Size(report) > MaxReportBytes: // an empty reply would contradict every claim
		return nil, model.Errorf(model.Unknown, "its swarmd sent an invalid report")
	default:
		return report, nil
	}
}

// AskNode sends a request to the swarmd of an engine and returns its report. It stores nothing.
func (s *Server) AskNode(ctx context.Context, nodeID string, request *skep.NodeTakeInventory) (*skep.VolumeReport, error) {
	for _, m := range claims.Paired(s.Store.Read()) {
		if m.Engine.GetId() == nodeID && !model.NodeLost(m.Engine) {
			return s.ask(ctx, m, request, currentTimeout)
		}
	}
	return nil, model.Errorf(model.Unavailable, "it is down, or runs no swarmd")
}

// Current returns the state of the swarm with the reports that the nodes give now. It stores nothing.
func (s *Server) Current(ctx context.Context) (*store.Snapshot, error) {
	snapshot, _, err := s.current(ctx, false)
	return snapshot, err
}

// current also returns the names of the nodes whose answer it has waited for in vain.
func (s *Server) current(ctx context.Context, sizes bool) (_ *store.Snapshot, silentNodes []string, _ error) {
	timeout := currentTimeout
	if sizes {
		timeout = sizeTimeout
	}
	// The claims must not be newer than the reports, or a volume that was just created would seem to be missing.
	before := s.Store.Read()
	// An engine that is down may only be disconnected, and still answer its swarmd.
	silent := func(m pair.Machine) bool { return model.NodeLost(m.Engine) && model.NodeLost(m.Swarmd) }
	machines := slices.DeleteFunc(claims.Asked(ctx, claims.Paired(before)), silent)
	began, timedOut := time.Now(), make([]bool, len(machines))
	writes := make([]func(*store.Tx) error, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		calls.Go(func() {
			report, err := s.ask(ctx, m, &skep.NodeTakeInventory{Sizes: sizes}, timeout)
			timedOut[i] = err != nil && time.Since(began) >= timeout
			writes[i] = func(tx *store.Tx) error {
				request := claims.Request{NodeID: m.Engine.GetId()}
				if err != nil {
					return request.RecordFailure(tx, err.Error())
				}
				return request.Record(tx, report)
			}
		})
	}
	calls.Wait()
	fork := store.NewFork(before, store.Config{HistoryEntries: 1})
	for i, write := range writes {
		if _, err := fork.Propose(write); err != nil {
			return nil, nil, err
		}
		if timedOut[i] && !model.NodeLost(machines[i].Engine) {
			silentNodes = append(silentNodes, state.NodeName(machines[i].Engine))
		}
	}
	return fork.Read(), silentNodes, ctx.Err()
}

// ListLocalVolumes implements skep.LocalVolumesServer.
func (s *Server) ListLocalVolumes(
	ctx context.Context, r *skep.ListLocalVolumesRequest,
) (*skep.ListLocalVolumesResponse, error) {
	if r.GetForStack() != "" && s.ForStack != nil {
		ctx = s.ForStack(ctx, r.ForStack)
	}
	snapshot, silentNodes, err := s.current(ctx, r.GetSizes())
	if err != nil {
		return nil, err
	}
	response := list(snapshot)
	response.SilentNodes = silentNodes
	return response, nil
}
