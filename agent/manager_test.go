package agent_test

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/agent"
	"skep/agent/exec"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/internal/testing/inproc"
)

// manager is a scriptable fake dispatcher. Tests can make it violate the protocol.
type manager struct {
	api.UnimplementedDispatcherServer
	// assignments serves the nth stream, counting from 1.
	assignments func(n int, send func(*api.AssignmentsMessage)) error
	tasks       func(send func(*api.TasksMessage)) error
	// silent withholds the first session message.
	silent bool
	// refusal, if set, fails every registration.
	refusal error
	// alongside is the agent's Config.Alongside.
	alongside func(context.Context, grpc.ClientConnInterface)
	// period is the heartbeat period, 5 seconds if zero, and lag the latency of a heartbeat.
	period time.Duration
	lag    func() time.Duration
	// slow is the latency of a status report.
	slow time.Duration
	// answer determines the error returned for a status report.
	answer error

	mu       sync.Mutex
	requests []*api.SessionRequest
	began    []time.Time
	streams  int
	lines    int     // number of connections opened
	closed   []error // why each was closed
	reports  [][]*api.UpdateTaskStatusRequest_TaskStatusUpdate
}

func (m *manager) Session(request *api.SessionRequest, stream grpc.ServerStreamingServer[api.SessionMessage]) error {
	m.mu.Lock()
	m.requests = append(m.requests, request)
	m.began = append(m.began, time.Now())
	id := fmt.Sprint("session", len(m.requests))
	silent := m.silent
	m.mu.Unlock()
	if m.refusal != nil {
		return m.refusal
	}
	if !silent {
		if err := stream.Send(&api.SessionMessage{SessionId: id, Node: &api.Node{Id: "n"}}); err != nil {
			return err
		}
	}
	<-stream.Context().Done()
	return nil
}

func (m *manager) Heartbeat(ctx context.Context, _ *api.HeartbeatRequest) (*api.HeartbeatResponse, error) {
	if m.lag != nil {
		select {
		case <-time.After(m.lag()):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return &api.HeartbeatResponse{Period: durationpb.New(cmp.Or(m.period, 5*time.Second))}, nil
}

func (m *manager) Assignments(_ *api.AssignmentsRequest, stream grpc.ServerStreamingServer[api.AssignmentsMessage]) error {
	if m.assignments == nil {
		return status.Error(codes.Unimplemented, "not here")
	}
	m.mu.Lock()
	m.streams++
	n := m.streams
	m.mu.Unlock()
	err := m.assignments(n, func(message *api.AssignmentsMessage) { _ = stream.Send(message) })
	if err == nil {
		<-stream.Context().Done()
	}
	return err
}

func (m *manager) Tasks(_ *api.TasksRequest, stream grpc.ServerStreamingServer[api.TasksMessage]) error {
	err := m.tasks(func(message *api.TasksMessage) { _ = stream.Send(message) })
	if err == nil {
		<-stream.Context().Done()
	}
	return err
}

func (m *manager) UpdateTaskStatus(ctx context.Context, request *api.UpdateTaskStatusRequest) (*api.UpdateTaskStatusResponse, error) {
	m.mu.Lock()
	m.reports = append(m.reports, request.GetUpdates())
	slow, answer := m.slow, m.answer
	m.mu.Unlock()
	select {
	case <-time.After(slow):
	case <-ctx.Done():
	}
	return &api.UpdateTaskStatusResponse{}, answer
}

// sessions returns the number of sessions opened.
func (m *manager) sessions() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.requests)
}

// opened returns the number of assignment streams opened.
func (m *manager) opened() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.streams
}

// request returns the nth session request, counting from 0.
func (m *manager) request(n int) *api.SessionRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests[n]
}

// reported returns the newest state of each task.
func (m *manager) reported() map[string]api.TaskState {
	m.mu.Lock()
	defer m.mu.Unlock()
	states := map[string]api.TaskState{}
	for _, updates := range m.reports {
		for _, u := range updates {
			states[u.GetTaskId()] = u.GetStatus().GetState()
		}
	}
	return states
}

// worker is a running agent with its dependencies.
type worker struct {
	*agent.Agent
	executor exec.Executor
	storage  agent.Storage
	stop     func()
}

// run starts an agent connected to the fake manager. It runs until stop is called.
func run(t *testing.T, m *manager, executor exec.Executor, storage agent.Storage) *worker {
	t.Helper()
	w := &worker{executor: executor, storage: storage}
	var err error
	w.Agent, err = agent.New(agent.Config{
		NodeID: "n", Executor: executor, Storage: storage, Alongside: m.alongside,
		Connect: func(context.Context) (grpc.ClientConnInterface, agent.Done, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.lines++
			conn := &inproc.Conn{}
			api.RegisterDispatcherServer(conn, m)
			return conn, func(_ bool, err error) {
				conn.Close()
				m.mu.Lock()
				defer m.mu.Unlock()
				m.closed = append(m.closed, err)
			}, nil
		},
		Random: func() float64 { return 0.5 },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	w.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("the agent returned %v", err)
		}
	})
	return w
}

func bubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

func complete(resultsIn string, changes ...*api.AssignmentChange) *api.AssignmentsMessage {
	return &api.AssignmentsMessage{Type: api.AssignmentsMessage_COMPLETE, ResultsIn: resultsIn, Changes: changes}
}

func incremental(appliesTo, resultsIn string, changes ...*api.AssignmentChange) *api.AssignmentsMessage {
	return &api.AssignmentsMessage{Type: api.AssignmentsMessage_INCREMENTAL, AppliesTo: appliesTo, ResultsIn: resultsIn, Changes: changes}
}

func assign(id string) *api.AssignmentChange { return change(task(id)) }

func change(task *api.Task) *api.AssignmentChange {
	return &api.AssignmentChange{Assignment: &api.Assignment{Item: &api.Assignment_Task{Task: task}}}
}

func withdraw(id string) *api.AssignmentChange {
	c := change(&api.Task{Id: id})
	c.Action = api.AssignmentChange_REMOVE
	return c
}

func task(id string) *api.Task {
	return &api.Task{
		Id: id, NodeId: "n", DesiredState: api.TaskState_RUNNING,
		Status: &api.TaskStatus{State: api.TaskState_ASSIGNED},
		Spec:   &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web"}}},
	}
}

// advance advances fake time and waits for goroutines to settle.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func machine() *fake.Executor { return fake.New(fake.Config{}) }
