package manager

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/moby/swarmkit/v2/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"skep/test/interop/built"
)

// limit is the timeout for all waits.
const limit = 60 * time.Second

// swarmd is a running Skep manager with clients for its control socket.
type swarmd struct {
	api.ControlClient
	watch api.WatchClient
	conn  *grpc.ClientConn
	dir   string
	// ctx is canceled when the test ends or the process exits unexpectedly.
	ctx    context.Context
	cancel context.CancelFunc
	// own is the manager's node ID and addr is its remote API address.
	own, addr string
	// kill sends SIGKILL to the process.
	kill func()
}

// start initializes a swarm with one manager that runs no tasks.
func start(t *testing.T) *swarmd {
	t.Helper()
	m := &swarmd{dir: t.TempDir()}
	m.ctx, m.cancel = context.WithTimeout(context.Background(), limit)
	t.Cleanup(m.cancel)
	// A port below the ephemeral range, on a loopback address of its own, stays free during a crash.
	m.launch(t, fmt.Sprintf("127.%d.%d.%d:14242", 1+rand.N(254), rand.N(256), 1+rand.N(254)))
	m.until(t, "the manager's own node is ready", func() bool {
		for _, n := range m.nodes(t) {
			if n.ManagerStatus != nil && n.Status.State == api.NodeStatus_READY {
				m.own, m.addr = n.ID, n.ManagerStatus.Addr
			}
		}
		return m.addr != ""
	})
	return m
}

// crash kills and restarts the process.
func (m *swarmd) crash(t *testing.T) {
	t.Helper()
	m.kill()
	m.launch(t, m.addr)
}

// launch starts the process and connects to it. Test cleanup stops it.
func (m *swarmd) launch(t *testing.T, listen string) {
	t.Helper()
	socket := filepath.Join(m.dir, "sock")
	log := keepLog(t, "swarmd")
	command := exec.Command(built.Command(t, "swarmd"),
		"--state-dir", filepath.Join(m.dir, "state"), "--listen-control-api", socket,
		"--listen-remote-api", listen, "--executor", "none", "--hostname", "manager", "--plugin-dir", m.dir)
	command.Stderr = log
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	ended, asked := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		err := command.Wait()
		select {
		case <-asked:
		default:
			fmt.Fprintln(log, "swarmd exited unexpectedly:", err)
			m.cancel()
		}
	}()
	end := sync.OnceFunc(func() {
		close(asked)
		select {
		case <-ended:
			t.Error("swarmd exited before the test ended")
		default:
		}
	})
	m.kill = func() {
		end()
		_ = command.Process.Kill() // an early exit is reported separately
		<-ended
	}
	t.Cleanup(func() {
		end()
		_ = command.Process.Signal(os.Interrupt) // as above
		select {
		case <-ended:
		case <-time.After(limit):
			t.Error("swarmd did not stop; killing it")
			_ = command.Process.Kill()
			<-ended
		}
	})
	m.conn = dialSocket(t, socket)
	m.ControlClient, m.watch = api.NewControlClient(m.conn), api.NewWatchClient(m.conn)
	must(m.health("ControlAPI", grpc.WaitForReady(true)))(t) // responds even before the API is serving
}

// dialSocket connects like SwarmKit's CLI, using TLS with no verification or client certificate. File
// permissions control access.
func dialSocket(t *testing.T, socket string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+socket,
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})),
		grpc.WithContextDialer(func(ctx context.Context, path string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		}),
		// The socket appears shortly after the process starts.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 10 * time.Millisecond, Multiplier: 1, MaxDelay: 10 * time.Millisecond},
			MinConnectTimeout: limit,
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// health returns the serving status of a manager component.
func (m *swarmd) health(part string, options ...grpc.CallOption) (api.HealthCheckResponse_ServingStatus, error) {
	r, err := api.NewHealthClient(m.conn).Check(m.ctx, &api.HealthCheckRequest{Service: part}, options...)
	if err != nil {
		return api.HealthCheckResponse_UNKNOWN, err
	}
	return r.Status, nil
}

// everyAction is create, update and remove.
const everyAction = api.WatchActionKindCreate | api.WatchActionKindUpdate | api.WatchActionKindRemove

// until waits for holds to return true, rechecking after every Watch event.
func (m *swarmd) until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	var entries []*api.WatchRequest_WatchEntry
	for _, kind := range []string{"node", "service", "task", "cluster"} {
		entries = append(entries, &api.WatchRequest_WatchEntry{Kind: kind, Action: everyAction})
	}
	changes := m.watching(t, &api.WatchRequest{Entries: entries})
	for !holds() {
		if _, err := changes.Recv(); err != nil {
			for _, task := range m.tasks(t, "") {
				t.Logf("task %s of %s on %s: %v, desired %v: %s %s", task.ID, task.ServiceID, task.NodeID,
					task.Status.State, task.DesiredState, task.Status.Message, task.Status.Err)
			}
			t.Fatalf("waiting until %s: %v", what, err)
		}
	}
}

// watching opens a watch and returns it once it is live.
func (m *swarmd) watching(t *testing.T, r *api.WatchRequest) api.Watch_WatchClient {
	t.Helper()
	ctx, cancel := context.WithCancel(m.ctx)
	t.Cleanup(cancel)
	stream, err := m.watch.Watch(ctx, r)
	if err != nil {
		t.Fatal(err)
	}
	first, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	if len(first.Events) > 0 {
		t.Fatalf("the initial watch message has %d events, want none", len(first.Events))
	}
	return stream
}

func (m *swarmd) nodes(t *testing.T) []*api.Node {
	t.Helper()
	return must(m.ListNodes(m.ctx, &api.ListNodesRequest{}))(t).Nodes
}

func (m *swarmd) node(t *testing.T, id string) *api.Node {
	t.Helper()
	return must(m.GetNode(m.ctx, &api.GetNodeRequest{NodeID: id}))(t).Node
}

// tasks returns a service's tasks, or all tasks if service is "".
func (m *swarmd) tasks(t *testing.T, service string) []*api.Task {
	t.Helper()
	r := &api.ListTasksRequest{}
	if service != "" {
		r.Filters = &api.ListTasksRequest_Filters{ServiceIDs: []string{service}}
	}
	return must(m.ListTasks(m.ctx, r))(t).Tasks
}

// cluster returns the cluster object.
func (m *swarmd) cluster(t *testing.T) *api.Cluster {
	t.Helper()
	clusters := must(m.ListClusters(m.ctx, &api.ListClustersRequest{}))(t).Clusters
	if len(clusters) != 1 {
		t.Fatalf("got %d clusters, want 1", len(clusters))
	}
	return clusters[0]
}

// must returns a call's result, failing the test on error.
func must[T any](answer T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
}

// refused checks an error's code and message.
func refused(t *testing.T, err error, want codes.Code, words string) {
	t.Helper()
	if status.Code(err) != want || !bytes.Contains([]byte(status.Convert(err).Message()), []byte(words)) {
		t.Errorf("got %v, want %v with %q", err, want, words)
	}
}

// keptLog buffers log output to print if the test fails.
type keptLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func keepLog(t *testing.T, who string) *keptLog {
	l := &keptLog{}
	t.Cleanup(func() {
		if t.Failed() {
			l.mu.Lock()
			defer l.mu.Unlock()
			t.Logf("%s logged:\n%s", who, l.text.Bytes())
		}
	})
	return l
}

func (l *keptLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}
