package dispatcher

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

const (
	// causeTimeout limits how long the statuses of a request wait for the causes of kills.
	causeTimeout = 3 * time.Second
	// maxCauseRequests stays below the number of requests that a swarmd answers at once.
	maxCauseRequests = 4
)

// addCausesOfKills completes the errors of the tasks that a paired engine has lost for lack of memory, or that their
// health check has ended with status 0. The engine records those causes without reporting them. The first status must
// have the cause, because a deploy fails with that one. A task that is reported as finished without having started becomes
// a failed one. It returns what the engine has recorded, by task ID.
func (d *Dispatcher) addCausesOfKills(ctx context.Context, nodeID string, updates []*statusUpdate) map[string]*skep.NodeCheck {
	var mu sync.Mutex
	checks := map[string]*skep.NodeCheck{}
	var requests errgroup.Group
	requests.SetLimit(maxCauseRequests)
	s, deadline := d.store.Read(), time.Now().Add(causeTimeout)
	for _, update := range updates {
		if update.GetStatus().GetErr() != state.KilledError && update.GetStatus().GetState() != api.TaskState_COMPLETE {
			continue
		}
		t, _ := s.Tasks.Get(update.GetTaskId())
		if state.HasDirectStop(t) {
			continue // its end is a shutdown, whatever the engine has recorded
		}
		n, _ := s.Nodes.Get(nodeID)
		m := pair.MachineOf(s.Nodes.Get, n)
		switch {
		case t.GetNodeId() != nodeID, m.Engine != n:
		case state.OutOfMemory(t), state.Unhealthy(t): // an engine repeats its statuses in each session
			update.Status.Err = t.Status.Err
		case d.cfg.Ask != nil && m.Paired() && !model.Terminal(t.GetStatus().GetState()):
			requests.Go(func() error {
				check, completed := d.readCheck(ctx, deadline, m, t), update.Status.State == api.TaskState_COMPLETE
				switch {
				case check.GetOutOfMemory() && !completed:
					update.Status.Err = state.OutOfMemoryError(t)
				case check.GetKilled() && completed:
					update.Status.Err = state.UnhealthyError
				case check.GetNeverStarted() && completed:
					update.Status.State, update.Status.Err = api.TaskState_FAILED, state.NeverStartedError
				}
				mu.Lock()
				defer mu.Unlock()
				checks[t.GetId()] = check
				return nil
			})
		}
	}
	_ = requests.Wait() // none fails
	return checks
}

// readCheck returns nil if the swarmd of m does not answer in time.
func (d *Dispatcher) readCheck(ctx context.Context, deadline time.Time, m pair.Machine, t *api.Task) *skep.NodeCheck {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	request := &skep.ManagerMessage_ReadCheck{ReadCheck: &skep.NodeReadCheck{TaskId: t.GetId()}}
	reply, _ := d.cfg.Ask(ctx, m, &skep.ManagerMessage{Message: request})
	return reply.GetCheck()
}
