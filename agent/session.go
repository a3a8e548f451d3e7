package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

const (
	// maxAssignments limits the size of an assignments message. A manager exceeds 4 MiB only if
	// the node's running tasks alone are larger.
	maxAssignments = 64 << 20
	// minHeartbeatPeriod guards against a manager that sends no period.
	minHeartbeatPeriod = 50 * time.Millisecond
	// maxFirstHeartbeat caps the delay of a session's first heartbeat, because the period may have
	// been shortened since the last session. Skep managers wait at least three times as long.
	maxFirstHeartbeat = 5 * time.Second
	// A call may take timeoutFactor times as long as the last one, up to maxAdaptedTimeout.
	timeoutFactor, maxAdaptedTimeout = 4, 20 * time.Second
	// reconnectAllowance is the time left to find another manager after a heartbeat timed out.
	reconnectAllowance = 15 * time.Second
	// maxGaps is how often a session reopens the assignments stream after a sequence gap.
	maxGaps = 3
)

// session is one registration with one manager. All its streams and calls end
// together.
type session struct {
	agent  *Agent
	client api.DispatcherClient
	broker api.LogBrokerClient
	id     string
}

// runSession registers the node and returns the error that ended the session.
func (a *Agent) runSession(parent context.Context, l *managerConn, description *api.NodeDescription) (registered bool, err error) {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	group, ctx := errgroup.WithContext(ctx)

	s := &session{agent: a, client: api.NewDispatcherClient(l.conn), broker: api.NewLogBrokerClient(l.conn)}
	began := time.Now()
	timeout := time.AfterFunc(a.timeout, func() { cancel(errRegistrationTimeout) })
	defer timeout.Stop()
	messages, err := s.client.Session(ctx, &api.SessionRequest{Description: description, SessionId: a.sessionID})
	if err != nil {
		return false, fmt.Errorf("register: %w", cause(ctx, err))
	}
	first, err := messages.Recv()
	if err != nil {
		return false, fmt.Errorf("register: %w", cause(ctx, err))
	}
	timeout.Stop()
	a.timeout = max(a.timeout, min(timeoutFactor*time.Since(began), maxAdaptedTimeout))
	s.id, a.sessionID = first.GetSessionId(), first.GetSessionId()
	if err := s.handle(ctx, first); err != nil {
		return true, err
	}

	a.supervisor.volumes.Registered()
	group.Go(func() error { return s.listen(ctx, messages) })
	group.Go(func() error { return s.assignments(ctx) })
	group.Go(func() error { return s.report(ctx) })
	group.Go(func() error { return s.reportVolumes(ctx) })
	group.Go(func() error { return s.serveLogs(ctx) })
	l.startAlongside(parent, a.cfg.Alongside)
	// If a goroutine above fails, heartbeatLoop returns its error as the cause of ctx.
	err = s.heartbeatLoop(ctx, description)
	cancel(err)
	_ = group.Wait()
	return true, err
}

var errRegistrationTimeout = errors.New("timed out waiting for the manager")

// adaptTimeout sets the timeout of the next call from the duration of the last. Giving up on a slow
// manager costs both sides a handshake, which makes the manager slower still. A node is down two
// periods after a heartbeat was due, so a long period leaves time to wait.
func (a *Agent) adaptTimeout(took time.Duration) {
	a.timeout = max(rpcTimeout, 2*a.period-reconnectAllowance, min(timeoutFactor*took, maxAdaptedTimeout))
}

// cause returns the cause of ctx if it is done, and otherwise err.
func cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// listen handles session messages until the stream fails.
func (s *session) listen(ctx context.Context, messages grpc.ServerStreamingClient[api.SessionMessage]) error {
	for {
		message, err := messages.Recv()
		if err != nil {
			return fmt.Errorf("session: %w", err)
		}
		if err := s.handle(ctx, message); err != nil {
			return err
		}
	}
}

func (s *session) handle(ctx context.Context, message *api.SessionMessage) error {
	if err := s.agent.configure(ctx, message); err != nil {
		return err
	}
	s.agent.cfg.Notify(message)
	return nil
}

// heartbeatLoop keeps the session alive, and ends it when the node description changes.
func (s *session) heartbeatLoop(ctx context.Context, description *api.NodeDescription) error {
	next, describe := time.NewTimer(s.firstHeartbeatDelay()), time.NewTicker(describeInterval)
	defer next.Stop()
	defer describe.Stop()
	for {
		recheck := false
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-next.C:
			began := time.Now()
			period, err := s.heartbeat(ctx)
			if err != nil {
				return cause(ctx, fmt.Errorf("heartbeat: %w", err))
			}
			s.agent.period = max(period, minHeartbeatPeriod)
			s.agent.adaptTimeout(time.Since(began))
			next.Reset(s.agent.period)
		case <-describe.C:
			recheck = true
		case <-s.agent.refresh:
			recheck = true
		}
		if !recheck {
			continue
		}
		current, err := s.agent.describe(ctx)
		switch {
		case err != nil:
			s.agent.cfg.Log.Warn("failed to describe the node", "node.id", s.agent.cfg.NodeID, "error", err)
		case !proto.Equal(current, description):
			return descriptionChanged{current}
		}
	}
}

// firstHeartbeatDelay is zero if the period is unknown. Otherwise the heartbeat can wait, since
// registering already proves liveness. That reduces load while all nodes register at once.
func (s *session) firstHeartbeatDelay() time.Duration {
	period := min(s.agent.period, maxFirstHeartbeat)
	return period/2 + time.Duration(s.agent.cfg.Random()*float64(period/2))
}

func (s *session) heartbeat(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, s.agent.timeout)
	defer cancel()
	response, err := s.client.Heartbeat(ctx, &api.HeartbeatRequest{SessionId: s.id})
	return response.GetPeriod().AsDuration(), err
}

// assignments applies the assignments stream, reopening it after a gap.
func (s *session) assignments(ctx context.Context) error {
	for range maxGaps + 1 {
		err := s.follow(ctx)
		if status.Code(err) == codes.Unimplemented {
			err = s.followTasks(ctx)
		}
		if !errors.Is(err, errGap) {
			return fmt.Errorf("assignments: %w", err)
		}
		s.agent.cfg.Log.Warn("gap in the assignments stream, reopening it", "node.id", s.agent.cfg.NodeID)
	}
	return errors.New("assignments: too many gaps")
}

// errGap means that a message's AppliesTo does not match the previous ResultsIn.
var errGap = errors.New("a message is missing")

// follow applies one assignments stream until it fails. It sends a digest of the node's current
// assignments. If that matches, the manager skips the initial complete message.
func (s *session) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // the stream is still open after a gap
	last := s.agent.supervisor.holding()
	if last != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, model.HoldingMetadata, last)
	}
	stream, err := s.client.Assignments(ctx, &api.AssignmentsRequest{SessionId: s.id}, grpc.MaxCallRecvMsgSize(maxAssignments))
	if err != nil {
		return err
	}
	for {
		message, err := stream.Recv()
		if err != nil {
			return err
		}
		complete := message.GetType() == api.AssignmentsMessage_COMPLETE
		if !complete && message.GetAppliesTo() != last {
			return errGap
		}
		if err := s.agent.supervisor.assign(ctx, assignment{complete, message.GetChanges()}); err != nil {
			return err
		}
		last = message.GetResultsIn()
	}
}

// followTasks is the fallback for managers without the Assignments RPC. Each message lists all
// tasks, and there are no secrets.
func (s *session) followTasks(ctx context.Context) error {
	stream, err := s.client.Tasks(ctx, &api.TasksRequest{SessionId: s.id}, grpc.MaxCallRecvMsgSize(maxAssignments))
	if err != nil {
		return err
	}
	for {
		message, err := stream.Recv()
		if err != nil {
			return err
		}
		all := assignment{complete: true}
		for _, task := range message.GetTasks() {
			all.changes = append(all.changes, &api.AssignmentChange{Assignment: &api.Assignment{Item: &api.Assignment_Task{Task: task}}})
		}
		if err := s.agent.supervisor.assign(ctx, all); err != nil {
			return err
		}
	}
}

// report sends task statuses in batches, one call at a time. The next session resends a failed
// batch.
func (s *session) report(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.agent.supervisor.outbox.ready:
		}
		updates := s.agent.supervisor.outbox.take()
		if len(updates) == 0 {
			continue
		}
		_, err := s.client.UpdateTaskStatus(ctx, &api.UpdateTaskStatusRequest{SessionId: s.id, Updates: updates})
		if err != nil {
			s.agent.supervisor.outbox.requeue(updates)
			return fmt.Errorf("report statuses: %w", err)
		}
		s.agent.supervisor.outbox.sent()
	}
}
