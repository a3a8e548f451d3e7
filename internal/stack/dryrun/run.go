package dryrun

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// These limit the memory and time that a plan takes on a manager.
const (
	maxNewTasks = 20_000
	maxSteps    = 200_000
)

// Run runs the control loops on a fork of the store, in simulated time. It stands in for
// the agents of the services that it follows: every task that reaches a node starts.
type Run struct {
	// Before is the state at the start, and Store its fork.
	Before *store.Snapshot
	Store  *store.Store
	leader *Leader
	// Close releases the fork.
	Close func()

	followed map[string]*followed // by service ID
	changed  []string             // IDs of tasks that an agent may have to act on
	steps    int
	// Truncated is set once the run has reached a limit.
	Truncated bool
}

// followed is a service of the stack.
type followed struct {
	completes bool // its tasks exit successfully
	// unplaced holds why tasks had no node when everything else had settled, by task ID. A task
	// that is assigned later is dropped. A new task that a rollback stops remains.
	unplaced map[string]string
}

// NewRun forks a state. The caller must close the result.
func NewRun(from *store.Snapshot, now time.Time) *Run {
	leader := NewLeader(from, now)
	s := &Run{Before: from, leader: leader, Store: leader.Store, followed: map[string]*followed{}}
	stop := s.Store.Observe(s)
	s.Close = func() { stop(); leader.Close() }
	for t := range from.Tasks.All() {
		_, exists := from.Services.Get(t.ServiceId)
		removed := t.ServiceId != "" && !exists
		if removed && s.followed[t.ServiceId] == nil {
			s.Follow(t.ServiceId, false) // its tasks are about to release their volumes and ports
		}
	}
	return s
}

// Reset implements store.Observer.
func (*Run) Reset(*store.Snapshot) {}

// Changed implements store.Observer.
func (s *Run) Changed(changes []store.Change) {
	for _, c := range changes {
		if t, ok := c.New.(*api.Task); ok && s.followed[t.ServiceId] != nil {
			s.changed = append(s.changed, t.Id)
		}
	}
}

// Follow makes the tasks of a service start and stop. With completes, they also exit successfully.
func (s *Run) Follow(serviceID string, completes bool) {
	s.followed[serviceID] = &followed{completes: completes, unplaced: map[string]string{}}
	for t := range s.Store.Read().TasksOf(serviceID) {
		s.changed = append(s.changed, t.Id)
	}
}

// Unplaced returns why tasks of a followed service had no node, by task ID.
func (s *Run) Unplaced(serviceID string) map[string]string {
	return s.followed[serviceID].unplaced
}

// Settle runs until the followed services have finished their updates and nothing else happens.
func (s *Run) Settle(ctx context.Context) error {
	for ; ctx.Err() == nil; s.steps++ {
		if s.Truncated = s.leader.Created() > maxNewTasks || s.steps > maxSteps; s.Truncated {
			return nil
		}
		next, busy, err := s.leader.Step()
		if err != nil && model.KindOf(err) != model.Exhausted { // the runner retries with a smaller step
			return fmt.Errorf("simulate the deployment: %w", err)
		}
		switch {
		case busy:
		case len(s.changed) > 0:
			if err := s.runAgents(); err != nil {
				return fmt.Errorf("simulate the agents: %w", err)
			}
		case next.IsZero() || !s.updating():
			return nil
		default:
			s.leader.AdvanceTo(next)
		}
	}
	return ctx.Err()
}

// updating reports whether a followed service has an update or a stop delay to finish.
func (s *Run) updating() bool {
	snapshot := s.Store.Read()
	for id := range s.followed {
		if v, _ := snapshot.Services.Get(id); model.Updating(v) {
			return true
		}
		for t := range snapshot.TasksOf(id) {
			if state.Withdrawn(t) {
				return true
			}
		}
	}
	return false
}

// runAgents advances each changed task by one state, and notes the tasks without a node.
func (s *Run) runAgents() error {
	ids := s.changed
	s.changed = nil
	for _, id := range ids {
		// One transaction per task, because the size of a transaction is limited.
		_, err := s.Store.Propose(func(tx *store.Tx) error {
			t, _ := tx.Tasks.Get(id)
			service := s.followed[t.GetServiceId()]
			if service == nil {
				return nil
			}
			if t.GetStatus().GetState() < api.TaskState_ASSIGNED {
				if _, existed := s.Before.Tasks.Get(id); existed && !lookup.Live(t) {
					delete(service.unplaced, id)
				} else if lookup.Live(t) && t.GetStatus().GetErr() != "" {
					service.unplaced[id] = t.Status.Err
				}
				return nil
			}
			delete(service.unplaced, id)
			node, _ := tx.Nodes.Get(t.NodeId)
			state := nextState(t, service.completes)
			if model.NodeLost(node) || state <= t.Status.State {
				return nil
			}
			t = model.Shallow(t)
			t.Status = &api.TaskStatus{State: state, Timestamp: timestamppb.New(tx.Now()), AppliedAt: timestamppb.New(tx.Now())}
			return tx.Update(t)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// nextState returns the state that an agent reports next for an assigned task.
func nextState(t *api.Task, completes bool) api.TaskState {
	withdrawn := state.Withdrawn(t)
	switch state := t.GetStatus().GetState(); {
	case model.Terminal(state), withdrawn:
		return state
	case !model.Wanted(t.DesiredState):
		return api.TaskState_SHUTDOWN
	case state == api.TaskState_RUNNING && (t.DesiredState == api.TaskState_COMPLETE || completes):
		return api.TaskState_COMPLETE
	}
	return min(t.DesiredState, api.TaskState_RUNNING)
}
