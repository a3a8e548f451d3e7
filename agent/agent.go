package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/agent/exec"
	"skep/api"
	"skep/internal/sys/backoff"
	"skep/model"
	"skep/model/template"
)

// Config configures an Agent.
type Config struct {
	// NodeID is the ID of this node. Required.
	NodeID string
	// Executor runs the tasks. Required.
	Executor exec.Executor
	// Storage persists the tasks; nil means a Memory. The caller closes it after Run returns.
	Storage Storage
	// Connect dials a manager. The agent may run several consecutive sessions on the connection,
	// and calls done once when it has finished with it. Required.
	Connect func(ctx context.Context) (conn grpc.ClientConnInterface, done Done, err error)
	// ManagerCount, if set, returns how many managers Connect tries in turn. The agent shortens its
	// backoff so that each of them is tried as often as a single one would be.
	ManagerCount func() int
	// Notify, if set, is called serially with each session message, and with nil when a session
	// ends. The first message means that the node is registered. Every message carries the node,
	// the managers, the network keys and the root CA.
	Notify func(*api.SessionMessage)
	// Alongside, if set, runs during each session, on its connection, and also while a full disk on
	// either side keeps sessions from lasting. It must return when ctx is done.
	Alongside func(ctx context.Context, conn grpc.ClientConnInterface)
	// Hostname overrides the hostname that the executor reports.
	Hostname string
	// Plugins are added to those that the executor reports.
	Plugins []*api.PluginDescription
	// TLSInfo, if set, supplies the certificate details for the node description.
	TLSInfo func() *api.NodeTLSInfo
	// PluginDir is the directory of CSI driver sockets. VolumesDir is the absolute path under
	// which cluster volumes are mounted. Leave both empty to disable cluster volumes.
	PluginDir, VolumesDir string
	// FIPS is reported in the node description.
	FIPS bool
	// Now timestamps task statuses. The default is time.Now.
	Now func() time.Time
	// Random returns a number in [0, 1) for jitter. The default is rand.Float64.
	Random func() float64
	// Log may be nil.
	Log *slog.Logger
}

const (
	// rpcTimeout bounds describing the node, and is the minimum of Agent.timeout.
	rpcTimeout = 5 * time.Second
	// describeInterval is how often the agent checks the node description for changes.
	describeInterval = 20 * time.Second
	// maxRoundDelay limits the sum of the delays in one round of attempts, one for each manager. A
	// new leader waits 30 s for a node, which leaves time for four dials that time out. A manager
	// that accepts the connection and then hangs takes longer, because it may only be overloaded.
	maxRoundDelay = 8 * time.Second
)

// Agent runs the tasks that the managers assign to this node. Create one with New.
type Agent struct {
	cfg        Config
	supervisor *supervisor
	refresh    chan struct{}
	resumed    chan struct{} // closed once the supervisor has loaded its stored tasks

	// State carried from one session to the next. Sessions never overlap, so it needs no lock.
	sessionID string
	period    time.Duration // heartbeat period; 0 if unknown
	// timeout bounds a heartbeat, and the wait for a session's first message. See adaptTimeout.
	timeout time.Duration
	node    *api.Node
	keys    []*api.EncryptionKey
}

// New returns an agent that does nothing until Run.
func New(cfg Config) (*Agent, error) {
	switch {
	case cfg.NodeID == "":
		return nil, errors.New("new agent: no node ID")
	case cfg.Executor == nil:
		return nil, errors.New("new agent: no executor")
	case cfg.Connect == nil:
		return nil, errors.New("new agent: no Connect function")
	}
	if cfg.Storage == nil {
		cfg.Storage = &Memory{}
	}
	if cfg.Notify == nil {
		cfg.Notify = func(*api.SessionMessage) {}
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Random == nil {
		cfg.Random = rand.Float64
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	a := &Agent{cfg: cfg, timeout: rpcTimeout, refresh: make(chan struct{}, 1), resumed: make(chan struct{})}
	a.supervisor = newSupervisor(cfg, a.Refresh)
	return a, nil
}

// Run adopts the stored tasks and maintains a session with a manager until ctx is done. Tasks keep
// running after it returns. It fails if the storage cannot be read. Call it once.
func (a *Agent) Run(ctx context.Context) error {
	taskCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var group, writer sync.WaitGroup
	defer func() { cancel(); group.Wait() }()
	a.supervisor.spawn = func(f func(context.Context)) { group.Go(func() { f(taskCtx) }) }
	description, err := a.describe(ctx)
	if err != nil {
		// Stored tasks must be adopted even without a description.
		a.cfg.Log.Warn("failed to describe the node, will retry", "node.id", a.cfg.NodeID, "error", err)
		a.supervisor.deps.setNode(template.NodeOf(a.cfg.NodeID, &api.NodeDescription{Hostname: a.cfg.Hostname}))
	}
	err = a.supervisor.resume()
	close(a.resumed)
	if err != nil {
		return fmt.Errorf("resume tasks: %w", err)
	}
	writerCtx, endWriter := context.WithCancel(context.WithoutCancel(ctx))
	defer endWriter()
	writer.Go(func() { a.supervisor.journal.run(writerCtx) })

	a.supervisor.removeUnknown(ctx)
	a.runSessions(ctx, description)

	cancel()
	group.Wait()
	endWriter()
	writer.Wait()
	if err := a.supervisor.journal.write(); err != nil {
		return fmt.Errorf("stop the agent: %w", err)
	}
	return nil
}

// Leave gracefully stops and removes all tasks and rejects new ones. The session stays open. Tasks
// that remain when ctx is done are killed. Run must be running.
func (a *Agent) Leave(ctx context.Context) error {
	a.awaitTasks(ctx)
	if err := a.supervisor.leave(ctx); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	return nil
}

// awaitTasks waits until the supervisor has loaded its stored tasks.
func (a *Agent) awaitTasks(ctx context.Context) {
	select {
	case <-a.resumed:
	case <-ctx.Done():
	}
}

// Controller returns the controller of one of the node's tasks, or nil. The agent remains in charge
// of the task's life cycle.
func (a *Agent) Controller(taskID string) exec.Controller {
	a.supervisor.mu.Lock()
	defer a.supervisor.mu.Unlock()
	if e := a.supervisor.tasks[taskID]; e != nil && e.runner != nil {
		return e.runner.controller
	}
	return nil
}

// Refresh makes the agent recheck the node description now, for example after a certificate
// renewal.
func (a *Agent) Refresh() {
	select {
	case a.refresh <- struct{}{}:
	default:
	}
}

// Done releases a manager connection. Its arguments report whether the last session on the
// connection registered, and the error that ended it.
type Done func(registered bool, err error)

// managerConn is a connection to a manager, reused across sessions. A leader change ends every
// session in the cluster, and new TLS handshakes would dominate the cost of recovering.
type managerConn struct {
	conn grpc.ClientConnInterface
	done Done
	// endAlongside is set while Config.Alongside runs. It waits for its end.
	endAlongside func()
}

func (l *managerConn) startAlongside(ctx context.Context, alongside func(context.Context, grpc.ClientConnInterface)) {
	if alongside == nil || l.endAlongside != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { alongside(ctx, l.conn) })
	l.endAlongside = func() { cancel(); running.Wait() }
}

func (l *managerConn) stopAlongside() {
	if l.endAlongside != nil {
		l.endAlongside()
		l.endAlongside = nil
	}
}

// diskFull reports whether this node or the leader has run out of space. Only the text of the
// leader's error reaches the node.
func diskFull(err error) bool {
	text := fmt.Sprint(err)
	return strings.Contains(text, syscall.ENOSPC.Error()) || strings.Contains(text, syscall.EDQUOT.Error())
}

// connReusable reports whether the manager itself ended the session and can accept a new one on
// the same connection.
func connReusable(err error) bool {
	_, advised := model.RetryAfter(err)
	code := status.Code(err)
	return advised || code == codes.Aborted || code == codes.NotFound // the next leader does not know the session
}

// runSessions runs consecutive sessions until ctx is done.
func (a *Agent) runSessions(ctx context.Context, description *api.NodeDescription) {
	// Full jitter spreads out the agents that lost the same manager.
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: maxRoundDelay, Jitter: 1, Rand: a.cfg.Random}
	var delay time.Duration
	var l *managerConn
	var wasFull bool // a full disk ended the previous session
	release := func(registered bool, err error) {
		if l != nil {
			l.stopAlongside()
			l.done(registered, err)
			l = nil
		}
	}
	defer func() { release(true, context.Cause(ctx)) }() // a connection is only kept if its manager answers
	for ctx.Err() == nil {
		began, registered := time.Now(), false
		err := errors.New("node description is unavailable")
		if description == nil {
			description, _ = a.describe(ctx) // Run has logged the error
		}
		if description != nil && l == nil {
			l, err = a.connect(ctx)
		}
		if description != nil && l != nil {
			registered, err = a.runSession(ctx, l, description)
			switch {
			case diskFull(err) && (registered || wasFull):
				// The request that frees space arrives through Alongside. The first refusal still
				// releases the connection, because Done is how the node learns the reason.
				l.startAlongside(ctx, a.cfg.Alongside)
			case registered && connReusable(err):
				l.stopAlongside()
			default:
				release(registered, err)
			}
			wasFull = diskFull(err)
		}
		a.cfg.Notify(nil)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) < maxFirstHeartbeat {
			a.period = 0 // the period may have been shortened, making the first heartbeat late
		}
		if errors.Is(err, errRegistrationTimeout) {
			a.timeout = max(a.timeout, min(2*a.timeout, maxAdaptedTimeout))
		}
		if changed, ok := errors.AsType[descriptionChanged](err); ok {
			description = changed.to
			continue
		}
		if registered && time.Since(began) > delay { // keep backing off if sessions fail immediately
			retry.Reset()
		}
		managers := 1
		if a.cfg.ManagerCount != nil {
			managers = max(a.cfg.ManagerCount(), 1)
		}
		retry.Max = maxRoundDelay / time.Duration(managers)
		delay = retry.Next()
		a.cfg.Log.Warn("manager session ended", "node.id", a.cfg.NodeID, "registered", registered, "retry", delay, "error", err)
		pause(ctx, delay)
		if !registered && managers > 1 { // a manager with a full disk may be cut off from the leader
			release(registered, err)
		}
	}
}

func (a *Agent) connect(ctx context.Context) (*managerConn, error) {
	conn, done, err := a.cfg.Connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to a manager: %w", err)
	}
	return &managerConn{conn: conn, done: done}, nil
}

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

// descriptionChanged ends a session, because the description is only sent on registration.
type descriptionChanged struct{ to *api.NodeDescription }

func (descriptionChanged) Error() string { return "the node's description changed" }

// describe builds the node description from the executor, the config and the CSI drivers.
func (a *Agent) describe(ctx context.Context) (*api.NodeDescription, error) {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	reported, err := a.cfg.Executor.Describe(ctx)
	if err != nil {
		return nil, fmt.Errorf("describe the node: %w", err)
	}
	description := &api.NodeDescription{}
	if reported != nil {
		description = model.Shallow(reported)
	}
	if a.cfg.Hostname != "" {
		description.Hostname = a.cfg.Hostname
	}
	if len(a.cfg.Plugins) > 0 {
		description.Engine = model.Shallow(cmp.Or(description.Engine, &api.EngineDescription{}))
		description.Engine.Plugins = slices.Concat(description.Engine.Plugins, a.cfg.Plugins)
	}
	if a.cfg.TLSInfo != nil {
		description.TlsInfo = a.cfg.TLSInfo()
	}
	description.Fips = a.cfg.FIPS
	description.CsiInfo = append(slices.Clip(description.GetCsiInfo()), a.supervisor.volumes.Describe(ctx)...)
	a.supervisor.deps.setNode(template.NodeOf(a.cfg.NodeID, description))
	return description, nil
}

// configure passes changes of the node and the network keys to the executor.
func (a *Agent) configure(ctx context.Context, message *api.SessionMessage) error {
	if node := message.GetNode(); node != nil && !model.SameNodeForAgent(node, a.node) {
		if err := a.cfg.Executor.Configure(ctx, node); err != nil {
			return fmt.Errorf("configure the executor: %w", err)
		}
		a.node = node
	}
	if keys := message.GetNetworkBootstrapKeys(); !sameKeys(keys, a.keys) {
		if err := a.cfg.Executor.SetNetworkBootstrapKeys(keys); err != nil {
			return fmt.Errorf("set network keys: %w", err)
		}
		a.keys = keys
	}
	return nil
}
