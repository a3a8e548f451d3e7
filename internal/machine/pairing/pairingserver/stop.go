package pairingserver

import (
	"context"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// stopMargin is how long an engine may go on running once its containers have stopped. If its stop is cancelled, it
// gets tasks again after that.
const stopMargin = 2 * time.Minute

// EngineStops implements skep.EngineStopsServer.
type EngineStops struct {
	skep.UnimplementedEngineStopsServer
	Store *store.Store
}

// AnnounceEngineStop implements skep.EngineStopsServer. The node stays ready, so tasks with local data wait for it.
func (s *EngineStops) AnnounceEngineStop(ctx context.Context, _ *skep.AnnounceEngineStopRequest) (*skep.AnnounceEngineStopResponse, error) {
	return &skep.AnnounceEngineStopResponse{}, s.Store.Update(ctx, func(tx *store.Tx) error {
		id := rpc.Caller(ctx).NodeID
		caller, _ := tx.Nodes.Get(id)
		m := pair.MachineOf(tx.Nodes.Get, caller)
		if !m.Paired() || m.Engine != caller {
			return model.Errorf(model.Precondition, "node %.80q is not a Docker Engine that is paired with a swarmd", id)
		}
		var writes []store.Object
		var longest time.Duration
		for t := range tx.TasksOn(m.Engine.GetId()) {
			if model.Terminal(t.GetStatus().GetState()) {
				continue
			}
			longest = max(longest, t.GetSpec().GetContainer().GetStopGracePeriod().AsDuration())
			if toldToRun(t) {
				t = model.Shallow(t)
				state.SetStopped(t, state.Stop{Code: state.StopEngineRestarted})
				writes = append(writes, t)
			}
		}
		record := pair.RecordOf(m.Engine)
		record.StoppingUntil = tx.Now().Add(longest).Add(stopMargin)
		return updateAll(tx, append(writes, pair.WithRecord(m.Engine, record)))
	})
}

// toldToRun reports whether the container of t runs, or may start at any moment.
func toldToRun(t *api.Task) bool {
	desired := t.GetDesiredState()
	return t.GetSpec().GetContainer() != nil && model.Wanted(desired) && desired >= api.TaskState_RUNNING
}
