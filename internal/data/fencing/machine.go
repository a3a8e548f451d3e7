package fencing

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// patience is how long a swarmd may give no answer before replacements start without one.
	patience = 15 * time.Second
	// retryInterval applies after a failure, unless the swarmd has been failing for longer than patience.
	retryInterval = time.Second
	// A swarmd answers at once when a container starts or stops. Otherwise it holds a request for restingWait, or for
	// activeWait while a container is stopping, or a start that fails without an event would matter.
	restingWait, activeWait = 30 * time.Second, 5 * time.Second
)

// machine does the Coordinator's work on one engine.
type machine struct {
	*Coordinator
	id   string
	wake <-chan struct{}

	// version is that of the last reply. It is empty if the next request needs an answer at once.
	version string
	// silentSince is when the first request that has had no answer was due to get one.
	silentSince time.Time
}

func (m *machine) run(ctx context.Context) {
	var orders *skep.NodeGuardContainers
	for ctx.Err() == nil {
		if !m.write(ctx, func(s *store.Snapshot) []*api.Task { return dueChanges(s, m.id, time.Now()) }) {
			m.pause(ctx, retryInterval)
			continue
		}
		s := m.Store.Read()
		n, _ := s.Nodes.Get(m.id)
		current := pair.MachineOf(s.Nodes.Get, n)
		if !current.Paired() || model.NodeLost(n) {
			m.version, m.silentSince = "", time.Time{}
			m.forget(ctx)
			m.pause(ctx, restingWait)
			continue
		}
		previous := orders
		orders = ordersFor(s, m.id)
		if !proto.Equal(previous, orders) {
			m.version = ""
		}
		m.pass(ctx, current, orders)
	}
}

// pass sends the orders, and stores the outcome.
func (m *machine) pass(ctx context.Context, to pair.Machine, orders *skep.NodeGuardContainers) {
	request := &skep.NodeGuardContainers{Tasks: orders.Tasks, Stops: orders.Stops, After: m.version}
	if m.version != "" {
		request.Wait = durationpb.New(waitFor(m.Store.Read(), m.id))
	} else if m.silentSince.IsZero() {
		m.silentSince = time.Now()
	}
	reply, err := m.ask(ctx, to, request)
	m.version = ""
	if err != nil {
		if request.Wait == nil { // otherwise the next request shows whether the swarmd is at fault
			m.noteFailure(ctx, err)
		}
		return
	}
	m.silentSince = time.Time{}
	if !m.write(ctx, func(s *store.Snapshot) []*api.Task { return changesFor(s, m.id, orders, reply, time.Now()) }) {
		m.pause(ctx, retryInterval)
		return
	}
	m.version = reply.GetVersion()
}

// ask returns the reply to a request. It cancels a request that the swarmd may hold as soon as its orders are outdated.
func (m *machine) ask(ctx context.Context, to pair.Machine, request *skep.NodeGuardContainers) (*skep.GuardedContainers, error) {
	ctx, cancel := context.WithTimeout(ctx, request.GetWait().AsDuration()+patience)
	defer cancel()
	var reply *skep.NodeMessage
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		reply, err = m.Ask(ctx, to, &skep.ManagerMessage{Message: &skep.ManagerMessage_GuardContainers{GuardContainers: request}})
	}()
	for request.Wait != nil && ctx.Err() == nil {
		select {
		case <-done:
			cancel()
		case <-m.wake:
			if m.outdates(request) {
				cancel()
			}
		}
	}
	<-done
	if err == nil && reply.GetGuardedContainers().GetVersion() == "" {
		return nil, model.Errorf(model.Unknown, "its swarmd sent an invalid reply")
	}
	return reply.GetGuardedContainers(), err
}

// outdates reports whether the store has changed so that the reply to request must not be waited for.
func (m *machine) outdates(request *skep.NodeGuardContainers) bool {
	s := m.Store.Read()
	sent := &skep.NodeGuardContainers{Tasks: request.Tasks, Stops: request.Stops}
	if !proto.Equal(sent, ordersFor(s, m.id)) || len(dueChanges(s, m.id, time.Now())) > 0 {
		return true
	}
	return waitFor(s, m.id) < request.Wait.AsDuration()
}

// noteFailure lets the replacements start once the swarmd has been silent for too long, and waits for the next attempt.
func (m *machine) noteFailure(ctx context.Context, err error) {
	switch {
	case model.KindOf(err) == model.Unimplemented: // an earlier release
		m.forget(ctx)
		m.pause(ctx, restingWait)
	case time.Since(m.silentSince) < patience:
		m.pause(ctx, retryInterval)
	default:
		m.forget(ctx)
		m.pause(ctx, activeWait)
	}
}

// forget ends all waits for the containers of the node.
func (m *machine) forget(ctx context.Context) {
	m.write(ctx, func(s *store.Snapshot) []*api.Task { return changesWithoutReply(s, m.id) })
}

// pause waits for some time, or until the store changes.
func (m *machine) pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-m.wake:
	case <-time.After(d):
	}
}

// write stores the tasks that changes returns. It logs a failure, and reports whether there was none.
func (m *machine) write(ctx context.Context, changes func(*store.Snapshot) []*api.Task) bool {
	err := write(ctx, m.Store, changes)
	if err != nil && ctx.Err() == nil {
		m.Log.WarnContext(ctx, "failed to store the state of a node's ended containers; retrying",
			slog.String("node.id", m.id), slog.Any("error", err))
	}
	return err == nil
}

// write stores the tasks that changes returns, if there are any.
func write(ctx context.Context, st *store.Store, changes func(*store.Snapshot) []*api.Task) error {
	if len(changes(st.Read())) == 0 {
		return nil
	}
	return st.Update(ctx, func(tx *store.Tx) error {
		for _, t := range changes(tx.Snapshot) {
			if err := tx.Update(t); err != nil {
				return err
			}
		}
		return nil
	})
}

// waitFor returns how long the swarmd of a node may hold a request.
func waitFor(s *store.Snapshot, nodeID string) time.Duration {
	for t := range s.TasksOn(nodeID) {
		mayBeStarted := state.LeftStopped(t) && replacement(s, t) == nil
		if mayBeStarted || state.EndedContainerOf(t).BlocksSlot || state.InDirectStop(t) {
			return activeWait
		}
	}
	return restingWait
}
