package logbroker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"skep/agent"
	"skep/agent/exec"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/internal/testing/inproc"
	"skep/manager/dispatcher"
	"skep/manager/logbroker"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// cluster is an in-memory leader with nodes n1, n2 and n3.
type cluster struct {
	*testing.T
	store      *store.Store
	dispatcher *dispatcher.Dispatcher
	broker     *logbroker.Broker
	ids        func() string
	lose       func() // ends leadership
}

func inBubble(t *testing.T, test func(c *cluster)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var ids struct {
			sync.Mutex
			n int
		}
		c := &cluster{T: t, store: store.NewLocal(store.Config{Freeze: true}), ids: func() string {
			ids.Lock()
			defer ids.Unlock()
			ids.n++
			return fmt.Sprint("id", ids.n)
		}}
		c.create(&api.Cluster{Id: "cluster"})
		for _, id := range []string{"n1", "n2", "n3"} {
			c.create(&api.Node{Id: id, Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY}})
		}
		c.dispatcher = dispatcher.New(dispatcher.Config{Store: c.store, NodeID: "m", NewID: c.ids,
			Peers: func() ([]*api.WeightedPeer, <-chan struct{}) { return nil, nil }})
		lost := make(chan struct{})
		c.lose = sync.OnceFunc(func() {
			close(lost)
			c.broker.CloseListeners()
		})
		c.broker = logbroker.New(logbroker.Config{Store: c.store, NewID: c.ids, Leading: func() (bool, <-chan struct{}) {
			select {
			case <-lost:
				return false, nil
			default:
				return true, lost
			}
		}})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := c.dispatcher.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		test(c)
		cancel()
		running.Wait()
		c.store.CheckFrozen()
	})
}

func (c *cluster) create(o store.Object) {
	c.Helper()
	if err := c.store.Update(c.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
		c.Fatal(err)
	}
}

// task is a task of the service web that is assigned to a node.
func (c *cluster) task(id, node string) {
	c.Helper()
	c.create(&api.Task{Id: id, ServiceId: "web", NodeId: node, Spec: &api.TaskSpec{}, DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_ASSIGNED}})
}

// conn connects as a node or as a client of the manager's socket.
func (c *cluster) conn(node string) *inproc.Conn {
	conn := &inproc.Conn{
		Admit: func(ctx context.Context) context.Context {
			return rpc.WithCaller(ctx, rpc.Identity{NodeID: node, Addr: "192.0.2.7:4711"})
		},
		Status: func(err error) error {
			if known, ok := errors.AsType[*model.Error](err); ok {
				return status.Error(rpc.CodeOf(known.Kind), err.Error())
			}
			return status.Convert(err).Err()
		},
	}
	api.RegisterDispatcherServer(conn, c.dispatcher)
	api.RegisterLogsServer(conn, c.broker)
	api.RegisterLogBrokerServer(conn, c.broker)
	return conn
}

// machine runs the agent of a node until stop. Its tasks write their ID, dots and the number of each line.
func (c *cluster) machine(id string, lines int) (e *fake.Executor, stop func()) {
	c.Helper()
	e = fake.New(fake.Config{Script: func(t *api.Task) fake.Script {
		var out []string
		for i := range lines {
			out = append(out, fmt.Sprintf("%s.%d", t.GetId(), i+1))
		}
		return fake.Script{Output: out}
	}})
	return e, c.runAgent(id, e)
}

// runAgent runs the agent of a node until stop.
func (c *cluster) runAgent(id string, e exec.Executor) (stop func()) {
	c.Helper()
	a, err := agent.New(agent.Config{NodeID: id, Executor: e,
		Connect: func(context.Context) (grpc.ClientConnInterface, agent.Done, error) {
			conn := c.conn(id)
			return conn, func(bool, error) { conn.Close() }, nil
		}})
	if err != nil {
		c.Fatal(err)
	}
	ctx, cancel := context.WithCancel(c.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := a.Run(ctx); err != nil {
			c.Error(err)
		}
	})
	synctest.Wait()
	return func() { cancel(); running.Wait() }
}

// reader is a log subscriber.
type reader struct {
	api.Logs_SubscribeLogsClient
	stop func()
}

func (c *cluster) read(selector *api.LogSelector, options *api.LogSubscriptionOptions) reader {
	c.Helper()
	ctx, cancel := context.WithCancel(c.Context())
	conn := c.conn("m")
	stream, err := api.NewLogsClient(conn).SubscribeLogs(ctx, &api.SubscribeLogsRequest{Selector: selector, Options: options})
	if err != nil {
		c.Fatal(err)
	}
	synctest.Wait()
	return reader{stream, func() { cancel(); conn.Close() }}
}

// next returns the lines of the next message.
func (r reader) next() ([]string, error) {
	message, err := r.Recv()
	var lines []string
	for _, m := range message.GetMessages() {
		lines = append(lines, strings.TrimSuffix(string(m.GetData()), "\n")+"@"+m.GetContext().GetNodeId())
	}
	return lines, err
}

// all reads to the end, and returns the lines in order.
func (r reader) all() (string, error) {
	defer r.stop()
	var all []string
	for {
		lines, err := r.next()
		if errors.Is(err, io.EOF) {
			err = nil
		} else if err == nil {
			all = append(all, lines...)
			continue
		}
		slices.Sort(all)
		return strings.Join(all, " "), err
	}
}

// advance advances fake time.
func advance(d time.Duration) { <-time.After(d) }
