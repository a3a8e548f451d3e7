package dispatcher_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/agent"
	"skep/agent/exec"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/internal/images/logins"
	"skep/internal/testing/inproc"
	"skep/manager/dispatcher"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// cluster is one manager's dispatcher over a store, without a network.
type cluster struct {
	*testing.T
	store      *store.Store
	dispatcher *dispatcher.Dispatcher
	logins     *logins.Server
	helper     func(context.Context) (password string, err error)
	stop       func() // ends the term
	peers      []*api.WeightedPeer
	others     chan struct{}
	mu         sync.Mutex
	ids        int
	driver     driver
	disk       atomic.Int32 // see cluster.ask
	stall      atomic.Int64 // how long the next call to Config.Peers blocks Run
}

// driver returns a secret's value for a task and whether the value is task-specific.
type driver func(ctx context.Context, secret, task string) (value string, own bool, err error)

// setDriver sets the driver that resolves external secrets.
func (c *cluster) setDriver(f driver) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.driver = f
}

func (c *cluster) provide(ctx context.Context, secret *api.Secret, task *api.Task) (*api.Secret, error) {
	c.mu.Lock()
	driver := c.driver
	c.mu.Unlock()
	value, own, err := driver(ctx, secret.GetId(), task.GetId())
	if err != nil {
		return nil, err
	}
	secret = model.Shallow(secret)
	secret.Spec = &api.SecretSpec{Data: []byte(value), Driver: secret.GetSpec().GetDriver()}
	if own {
		secret.Id = model.SecretFor(secret.GetId(), task.GetId())
	}
	return secret, nil
}

// driverSecret returns a secret whose value comes from a driver.
func driverSecret(id string) *api.Secret {
	return &api.Secret{Id: id, Spec: &api.SecretSpec{Annotations: &api.Annotations{Name: id}, Driver: &api.Driver{Name: "vault"}}}
}

// inBubble runs a test in fake time against a leader with nodes n1 and n2.
func inBubble(t *testing.T, test func(c *cluster)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.store.CheckFrozen()
		c.lead()
		defer func() { c.stop() }()
		test(c)
	})
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{
		T:      t,
		store:  store.NewLocal(store.Config{Freeze: true}),
		peers:  []*api.WeightedPeer{{Peer: &api.Peer{NodeId: "m", Addr: "10.0.0.1:2377"}, Weight: 10}},
		others: make(chan struct{}),
	}
	c.create(&api.Cluster{Id: "cluster", RootCa: &api.RootCA{CaCert: []byte("root")}, NetworkBootstrapKeys: []*api.EncryptionKey{{Subsystem: "networking:gossip", LamportTime: 1}}})
	for _, id := range []string{"n1", "n2"} {
		c.create(&api.Node{Id: id, Spec: &api.NodeSpec{}})
	}
	c.logins = logins.New(logins.Config{Store: c.store, Now: time.Now, RunHelper: c.runHelper})
	c.dispatcher = dispatcher.New(dispatcher.Config{
		Store: c.store, NodeID: "m", Logins: c.logins, Ask: c.ask,
		Peers: func() ([]*api.WeightedPeer, <-chan struct{}) {
			if stall := c.stall.Swap(0); stall > 0 {
				advance(time.Duration(stall))
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.peers, c.others
		},
		NewID: func() string {
			c.ids++
			return fmt.Sprint("session", c.ids)
		},
		Provide: c.provide,
	})
	return c
}

// lead begins a term, which c.stop ends.
func (c *cluster) lead() {
	ctx, cancel := context.WithCancel(c.Context())
	done := make(chan error, 1)
	go func() { done <- c.dispatcher.Run(ctx) }()
	c.stop = func() {
		cancel()
		if err := <-done; err != nil {
			c.Errorf("the dispatcher ended with %v", err)
		}
		done <- nil
	}
	synctest.Wait()
}

// conn connects as node.
func (c *cluster) conn(node string) *inproc.Conn { return c.connFrom(node, "192.0.2.7:4711") }

// connFrom connects as node from an address.
func (c *cluster) connFrom(node, addr string) *inproc.Conn {
	conn := &inproc.Conn{
		Admit: func(ctx context.Context) context.Context {
			return rpc.WithCaller(ctx, rpc.Identity{NodeID: node, Addr: addr})
		},
		Status: func(err error) error {
			var known *model.Error
			if _, said := status.FromError(err); said {
				return err
			}
			if !errors.As(err, &known) {
				return status.FromContextError(err).Err()
			}
			return status.Error(rpc.CodeOf(known.Kind), err.Error())
		},
	}
	api.RegisterDispatcherServer(conn, c.dispatcher)
	return conn
}

// machine is a node with its agent.
type machine struct {
	c        *cluster
	id       string
	executor *executor
	storage  *agent.Memory
	agent    *agent.Agent
	conn     *inproc.Conn
	// stop kills the agent and leaves its tasks running.
	stop func()
	mu   sync.Mutex
	// said is the last session message.
	said     *api.SessionMessage
	sessions map[string]bool
	cut      bool // simulates a partition
	// complete counts the full assignment sets received.
	complete int
}

// countingConn is a machine's connection. It counts full assignment sets.
type countingConn struct {
	*inproc.Conn
	m *machine
}

func (l countingConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, name string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := l.Conn.NewStream(ctx, desc, name, opts...)
	return received{stream, l.m}, err
}

type received struct {
	grpc.ClientStream
	m *machine
}

func (r received) RecvMsg(message any) error {
	err := r.ClientStream.RecvMsg(message)
	if a, ok := message.(*api.AssignmentsMessage); ok && err == nil && a.GetType() == api.AssignmentsMessage_COMPLETE {
		r.m.mu.Lock()
		defer r.m.mu.Unlock()
		r.m.complete++
	}
	return err
}

func (m *machine) completeSoFar() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.complete
}

// executor records the dependencies visible to each task.
type executor struct {
	*fake.Executor
	mu   sync.Mutex
	deps map[string]exec.Dependencies
}

func (e *executor) Controller(task *api.Task, deps exec.Dependencies) (exec.Controller, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.deps == nil {
		e.deps = map[string]exec.Dependencies{}
	}
	e.deps[task.GetId()] = deps
	return e.Executor.Controller(task, deps)
}

func (e *executor) dependencies(id string) exec.Dependencies {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.deps[id]
}

func (c *cluster) machine(id string, script func(*api.Task) fake.Script) *machine {
	m := &machine{c: c, id: id, executor: &executor{Executor: fake.New(fake.Config{Script: script})}, storage: &agent.Memory{}, sessions: map[string]bool{}}
	m.start()
	return m
}

func (m *machine) start() {
	m.c.Helper()
	a, err := agent.New(agent.Config{
		NodeID: m.id, Executor: m.executor, Storage: m.storage,
		Connect: func(context.Context) (grpc.ClientConnInterface, agent.Done, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			if m.cut {
				return nil, nil, status.Error(codes.Unavailable, "the cable is cut")
			}
			m.conn = m.c.conn(m.id)
			return countingConn{m.conn, m}, func(bool, error) { m.conn.Close() }, nil
		},
		Notify: func(message *api.SessionMessage) {
			m.mu.Lock()
			defer m.mu.Unlock()
			if message == nil {
				return // a session has ended
			}
			m.said = message
			m.sessions[message.GetSessionId()] = true
		},
	})
	if err != nil {
		m.c.Fatal(err)
	}
	m.agent = a
	ctx, cancel := context.WithCancel(m.c.Context())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	m.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			m.c.Errorf("agent %s ended with %v", m.id, err)
		}
	})
}

// sessionsSoFar returns the number of sessions opened.
func (m *machine) sessionsSoFar() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.sessions)
}

// message returns the last session message.
func (m *machine) message() *api.SessionMessage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.said
}

// setReachable connects or partitions the machine.
func (m *machine) setReachable(works bool) {
	m.mu.Lock()
	m.cut = !works
	conn := m.conn
	m.mu.Unlock()
	if !works && conn != nil {
		conn.Close()
	}
}

func (c *cluster) create(objects ...store.Object) {
	c.Helper()
	for _, o := range objects {
		if err := c.store.Update(c.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
			c.Fatal(err)
		}
	}
}

// task returns a task assigned to node that references secrets and configs with the same IDs.
func task(id, node string, secrets ...string) *api.Task {
	container := &api.ContainerSpec{Image: "web"}
	for _, id := range secrets {
		container.Secrets = append(container.Secrets, &api.SecretReference{SecretId: id})
		container.Configs = append(container.Configs, &api.ConfigReference{ConfigId: id})
	}
	return &api.Task{
		Id: id, NodeId: node, ServiceId: "web", DesiredState: api.TaskState_RUNNING,
		Status: &api.TaskStatus{State: api.TaskState_ASSIGNED},
		Spec:   &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
	}
}

func (c *cluster) desire(id string, desired api.TaskState) {
	c.Helper()
	if _, err := store.Edit(c.Context(), c.store, id, nil, func(task *api.Task) error {
		task.DesiredState = desired
		return nil
	}); err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) remove(kind store.Kind, id string) {
	c.Helper()
	if err := c.store.Update(c.Context(), func(tx *store.Tx) error { return tx.Remove(kind, id) }); err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) task(id string) *api.Task {
	task, _ := c.store.Read().Tasks.Get(id)
	return task
}

func (c *cluster) node(id string) *api.Node {
	node, _ := c.store.Read().Nodes.Get(id)
	return node
}

// until waits up to a minute of fake time for a condition.
func (c *cluster) until(what string, so func() bool) {
	c.Helper()
	for end := time.Now().Add(time.Minute); ; advance(10 * time.Millisecond) {
		synctest.Wait()
		if so() {
			return
		}
		if time.Now().After(end) {
			c.Fatalf("it never came to be that %s", what)
		}
	}
}

func (c *cluster) untilState(id string, want api.TaskState) {
	c.Helper()
	c.until(fmt.Sprintf("task %s is %v; it is %v", id, want, c.task(id).GetStatus()), func() bool {
		return c.task(id).GetStatus().GetState() == want
	})
}

func (c *cluster) untilNode(id string, want api.NodeStatus_State) {
	c.Helper()
	c.until(fmt.Sprintf("node %s is %v", id, want), func() bool { return c.node(id).GetStatus().GetState() == want })
}

// advance advances fake time.
func advance(d time.Duration) { <-time.After(d) }

func codeOf(t *testing.T, err error, want codes.Code) {
	t.Helper()
	if got := status.Code(err); got != want {
		t.Fatalf("got %v (%v), want %v", got, err, want)
	}
}
