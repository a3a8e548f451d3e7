package testcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"skep/agent"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/client"
	"skep/internal/engine/nodelink"
	"skep/internal/sys/version"
	"skep/internal/sys/vfs"
	"skep/internal/testing/memnet"
	"skep/node"
)

const (
	// StateDir is where each machine keeps its state.
	StateDir = "/var/lib/swarmd"

	socket = "/run/swarmd.sock"
	port   = "4242"
)

// Machine is a simulated host and its swarmd.
type Machine struct {
	Name string
	c    *Cluster
	host *memnet.Host
	// Disk is the machine's disk. A crash replaces it.
	Disk *vfs.Mem
	// Tasks is the executor. Its tasks survive a swarmd restart but not a power loss.
	Tasks *fake.Executor
	// Stopping is how long new tasks take to stop.
	Stopping time.Duration
	// Output is what new tasks log after their first line.
	Output []string
	// Inside, if set before the machine starts, serves exec, port forwarding and stats for all its tasks.
	Inside nodelink.Task
	// MaxFiles is the open file limit at the next start. Zero means that of the test process.
	MaxFiles int
	// Script, if set, replaces Stopping and Output. Set it before the machine gets tasks.
	Script func(*api.Task) fake.Script
	// Config is used at the next start, which overrides Machine, Now and Log.
	Config node.Config

	clock   atomic.Int64 // wall clock offset
	storage *agent.Memory
	client  *grpc.ClientConn

	mu      sync.Mutex
	started map[string]int // start count by task ID
	run     *run           // nil while swarmd is stopped
	latest  *run           // the last run, even after it has exited
}

// run is one swarmd process.
type run struct {
	process *memnet.Process
	cancel  context.CancelFunc
	ended   chan struct{}
	err     error
	crashed atomic.Bool
}

func (c *Cluster) newMachine(name string) *Machine {
	c.t.Helper()
	if c.machines[name] != nil {
		c.t.Fatalf("machine %s already exists", name)
	}
	m := &Machine{Name: name, c: c, Disk: vfs.NewMem(), storage: &agent.Memory{}, started: make(map[string]int)}
	m.host = c.Net.AddHost(name, fmt.Sprintf("10.0.0.%d", len(c.machines)+1))
	m.Tasks = m.newExecutor()
	m.Config = node.Config{
		StateDir: StateDir, Socket: socket, Listen: "0.0.0.0:" + port, Advertise: net.JoinHostPort(m.IP(), port),
		Hostname: name, Executor: "none", Version: version.String(),
	}
	conn, err := client.DialSocket(socket, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return m.host.DialContext(ctx, "unix", socket)
	}))
	if err != nil {
		c.t.Fatal(err)
	}
	m.client = conn
	c.machines[name] = m
	c.names = append(c.names, name)
	return m
}

func (m *Machine) newExecutor() *fake.Executor {
	runtimes := []*api.PluginDescription{{Type: "Runtime", Name: "process"}, {Type: "Runtime", Name: "container"}}
	engine := &api.EngineDescription{EngineVersion: m.c.EngineVersion, Plugins: append(runtimes, m.c.Plugins...)}
	return fake.New(fake.Config{
		Description: &api.NodeDescription{
			Hostname:  m.Name,
			Platform:  &api.Platform{Architecture: "x86_64", Os: "linux"},
			Resources: &api.Resources{NanoCpus: 64e9, MemoryBytes: 64 << 30},
			Engine:    engine,
		},
		Script: func(t *api.Task) fake.Script {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.started[t.GetId()]++
			if m.Script != nil {
				return m.Script(t)
			}
			return fake.Script{Stopping: m.Stopping, Output: append([]string{"started on " + m.Name}, m.Output...)}
		},
	})
}

// IP returns the machine's address.
func (m *Machine) IP() string { return m.host.IP() }

// Addr returns the machine's remote API address.
func (m *Machine) Addr() string { return net.JoinHostPort(m.IP(), port) }

// Move changes the machine's address. swarmd advertises it after the next start.
func (m *Machine) Move(ip string) {
	m.c.Logf("%s moves to %s", m.Name, ip)
	m.host.SetIP(ip)
	m.Config.Advertise = m.Addr()
}

// SetClock sets the wall clock offset. Timers are unaffected.
func (m *Machine) SetClock(d time.Duration) {
	m.c.Logf("%s: the wall clock is off by %v", m.Name, d)
	m.clock.Store(int64(d))
}

// Client returns clients for the machine's socket.
func (m *Machine) Client() client.Clients { return client.New(m.client) }

// Socket returns the connection to the machine's socket.
func (m *Machine) Socket() *grpc.ClientConn { return m.client }

// Running reports whether swarmd is running.
func (m *Machine) Running() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.run != nil
}

// Logged reports whether swarmd's recent log lines contain text.
func (m *Machine) Logged(text string) bool { return m.c.eventLog.logged(m.Name, text) }

// Started returns the start count of each task, including starts before a power loss.
func (m *Machine) Started() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.started)
}

// start starts swarmd.
func (m *Machine) start() {
	m.c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	r := &run{process: m.host.Start(), cancel: cancel, ended: make(chan struct{})}
	cfg := m.Config
	cfg.Now = func() time.Time { return time.Now().Add(time.Duration(m.clock.Load())) }
	cfg.Log = slog.New(electionHandler{Handler: m.c.eventLog.handler(m.Name), clock: &m.c.clock, name: m.Name})
	lock := &lock{}
	cfg.Machine = node.Machine{
		FS:           m.Disk,
		Lock:         lock.take,
		ListenLocal:  func(path string) (net.Listener, error) { return r.process.Listen("unix", path) },
		ListenRemote: func(addr string) (net.Listener, error) { return r.process.Listen("tcp", addr) },
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			return r.process.DialContext(ctx, network, addr)
		},
		MaxFiles: m.MaxFiles,
		Executor: m.executor(),
		Storage:  m.storage,
	}
	m.mu.Lock()
	m.run, m.latest = r, r
	m.mu.Unlock()
	m.c.processes.Go(func() {
		defer close(r.ended)
		err := node.Run(ctx, cfg)
		r.process.Kill()
		m.mu.Lock()
		defer m.mu.Unlock()
		r.err = err
		if m.run == r {
			m.run = nil
		}
		if !r.crashed.Load() {
			m.c.Logf("%s: swarmd exited: %v", m.Name, err)
		}
	})
	m.client.ResetConnectBackoff()
}

// dialTimeout matches the node package's dial timeout.
const dialTimeout = 5 * time.Second

// Restart starts swarmd from the current disk contents.
func (m *Machine) Restart() {
	m.c.t.Helper()
	if m.Running() {
		m.c.t.Fatalf("%s is already running", m.Name)
	}
	m.c.Logf("%s starts", m.Name)
	m.host.PowerOn()
	m.start()
}

// Stop shuts swarmd down as SIGTERM would and returns its exit error.
func (m *Machine) Stop() error {
	m.mu.Lock()
	r := m.run
	m.mu.Unlock()
	if r == nil {
		return nil
	}
	m.c.Logf("%s stops", m.Name)
	r.cancel()
	<-r.ended
	return r.err
}

// Ended waits up to limit for swarmd to exit and returns its exit error.
func (m *Machine) Ended(limit time.Duration) error {
	m.c.t.Helper()
	m.mu.Lock()
	r := m.latest
	m.mu.Unlock()
	if r == nil || r.crashed.Load() {
		m.c.t.Fatalf("%s was killed or never started", m.Name)
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-r.ended:
		return r.err
	case <-timer.C:
		m.c.t.Fatalf("swarmd on %s still runs after %v", m.Name, limit)
		return nil
	}
}

// Kill simulates kill -9. Written data survives, connections are reset and tasks keep running.
func (m *Machine) Kill() {
	m.c.Logf("%s: kill -9", m.Name)
	m.crash(func(r *run) {
		r.process.Kill()
		m.Disk = m.Disk.Copy()
	})
}

// CutPower simulates a power loss. A random part of the unsynced data survives, tasks die and peers
// get no reset.
func (m *Machine) CutPower() {
	m.c.Logf("%s: no power", m.Name)
	m.crash(func(*run) {
		m.host.PowerOff()
		m.Disk = m.Disk.Crash(m.c.Rand)
		m.Tasks = m.newExecutor()
	})
}

func (m *Machine) crash(f func(*run)) {
	m.mu.Lock()
	r := m.run
	m.run = nil
	m.mu.Unlock()
	if r == nil {
		m.c.t.Fatalf("%s is not running", m.Name)
	}
	r.crashed.Store(true)
	f(r)
	// Copy the agent's storage, so that the dead process's goroutines cannot modify it as they exit.
	records, err := m.storage.Load()
	if err == nil {
		m.storage = &agent.Memory{}
		err = m.storage.Write(records, nil)
	}
	if err != nil {
		m.c.t.Fatal(err)
	}
	r.cancel()
}

// Image is a point-in-time copy of a machine's disk.
type Image struct {
	disk    *vfs.Mem
	records []agent.Record
}

// Image copies the machine's disk. swarmd may be running.
func (m *Machine) Image() Image {
	m.c.t.Helper()
	records, err := m.storage.Load()
	if err != nil {
		m.c.t.Fatal(err)
	}
	return Image{m.Disk.Copy(), records}
}

// Restore replaces a stopped machine's disk with an image, which may be from another machine.
func (m *Machine) Restore(image Image) {
	m.c.t.Helper()
	if m.Running() {
		m.c.t.Fatalf("%s is running", m.Name)
	}
	m.Disk, m.storage = image.disk.Copy(), &agent.Memory{}
	if err := m.storage.Write(image.records, nil); err != nil {
		m.c.t.Fatal(err)
	}
}

// Pause approximates SIGSTOP, because goroutines cannot be suspended. It isolates the machine and
// delays its disk writes by d, until resume is called. Local clients can still send requests.
func (m *Machine) Pause(d time.Duration) (resume func()) {
	m.c.Logf("%s is paused for %v", m.Name, d)
	m.c.Net.Isolate(m.Name)
	fault := m.Disk.Inject(vfs.Rule{Op: vfs.OpWrite | vfs.OpSync, Delay: d})
	return func() {
		m.c.Logf("%s resumes", m.Name)
		fault.Remove()
		for _, other := range m.c.Others(m.Name) {
			m.c.Net.Mend(m.Name, other)
			m.c.Net.Mend(other, m.Name)
		}
	}
}

// RunningTasks returns the sorted IDs of the machine's running tasks.
func (m *Machine) RunningTasks() []string { return m.Tasks.Running() }

// lock is an in-memory state directory lock.
type lock struct{ taken atomic.Bool }

func (l *lock) take(string) (io.Closer, error) {
	if l.taken.Swap(true) {
		return nil, errors.New("the state directory is in use")
	}
	return l, nil
}

func (l *lock) Close() error {
	l.taken.Store(false)
	return nil
}

// Files returns the sorted names in a subdirectory of the state directory.
func (m *Machine) Files(dir string) []string {
	names, err := m.Disk.List(StateDir + "/" + dir)
	if err != nil {
		return nil
	}
	return slices.Sorted(slices.Values(names))
}
