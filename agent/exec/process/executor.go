package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"skep/agent/exec"
	"skep/api"
)

// Config configures an Executor. Only Dir is required.
type Config struct {
	// Dir holds a directory for each task. It is created if needed.
	Dir string
	// DefaultUser, as USER[:GROUP], runs the tasks whose spec names no user. If it is empty, they
	// run as the agent's user. Changing it does not affect tasks that have already started.
	DefaultUser string
	// FilesDir holds the secrets and configs of running tasks. The default is /run or /dev/shm
	// or, if neither is a writable tmpfs, the task's directory.
	FilesDir string
	// LogSize is the maximum size of a log file in bytes. The default is 10 MiB.
	LogSize int64
	// LogFiles is the number of log files kept per task. The default is 3.
	LogFiles int
	// Hostname and Version appear in the node description. Hostname defaults to os.Hostname.
	Hostname, Version string
	// Generic are the machine's generic resources.
	Generic []*api.GenericResource
	// Log may be nil.
	Log *slog.Logger
}

// Executor runs tasks as processes. It is safe for concurrent use.
type Executor struct {
	config  Config
	limiter limiter
	ports   portAllocator
	log     *slog.Logger

	// closing is closed by Close.
	closing chan struct{}

	mu        sync.Mutex
	closed    bool
	instances map[string]*instance
	watchers  sync.WaitGroup
}

var (
	_ exec.Executor   = (*Executor)(nil)
	_ exec.Persistent = (*Executor)(nil)
)

// New returns an Executor. Tasks already running in config.Dir are adopted by their controllers.
func New(config Config) (*Executor, error) {
	if fd, err := unix.PidfdOpen(os.Getpid(), unix.PIDFD_NONBLOCK); err != nil {
		return nil, fmt.Errorf("this kernel cannot watch processes (pidfd_open: %w); Linux 5.10 or newer is needed", err)
	} else if err := unix.Close(fd); err != nil {
		return nil, err
	}
	if _, err := lookupTaskUser(config.DefaultUser); err != nil {
		return nil, fmt.Errorf("default task user: %w", err)
	}
	dir, err := filepath.Abs(config.Dir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the tasks directory: %w", err)
	}
	config.Dir = dir
	if config.FilesDir == "" {
		// systemd-logind deletes a user's files in /dev/shm when that user logs out (RemoveIPC).
		config.FilesDir = exec.FirstTmpfs("/run", "/dev/shm")
	}
	if config.LogSize == 0 {
		config.LogSize = 10 << 20
	}
	if config.LogFiles == 0 {
		config.LogFiles = 3
	}
	e := &Executor{
		config:    config,
		limiter:   newLimiter(),
		log:       config.Log,
		closing:   make(chan struct{}),
		instances: make(map[string]*instance),
	}
	if e.log == nil {
		e.log = slog.New(slog.DiscardHandler)
	}
	if config.DefaultUser == "" && os.Geteuid() == 0 {
		e.log.Warn("process tasks run as root by default and can read this node's keys; set --default-task-user")
	}
	// A random start reduces collisions between agents on the same machine.
	e.ports.next.Store(rand.Uint32())
	return e, nil
}

// Close releases the executor and leaves tasks running. No operation may be in progress.
func (e *Executor) Close() error {
	e.mu.Lock()
	if !e.closed {
		e.closed = true
		close(e.closing)
	}
	for _, i := range e.instances {
		if i.shim != nil {
			i.shim.interrupt()
		}
	}
	e.mu.Unlock()
	e.watchers.Wait()
	for _, i := range e.instances {
		if i.shim != nil {
			i.shim.close()
		}
	}
	e.limiter.close()
	return nil
}

// Configure implements exec.Executor. Processes need no node configuration.
func (e *Executor) Configure(context.Context, *api.Node) error { return nil }

// SetNetworkBootstrapKeys implements exec.Executor. Processes use the host network.
func (e *Executor) SetNetworkBootstrapKeys([]*api.EncryptionKey) error { return nil }

// Controller implements exec.Executor. It fails unless the task has a valid process spec.
func (e *Executor) Controller(task *api.Task, deps exec.Dependencies) (exec.Controller, error) {
	if id := task.GetId(); !validID(id) {
		return nil, fmt.Errorf("task ID %q is not a valid directory name", id)
	}
	spec, err := decode(task)
	if err != nil {
		return nil, err
	}
	return &controller{executor: e, task: task, spec: spec, deps: deps, dir: e.directory(task.GetId())}, nil
}

// Tasks implements exec.Persistent.
func (e *Executor) Tasks() ([]string, error) {
	entries, err := os.ReadDir(e.config.Dir)
	if err != nil {
		return nil, fmt.Errorf("list the tasks: %w", err)
	}
	var tasks []string
	for _, entry := range entries {
		if entry.IsDir() && validID(entry.Name()) {
			tasks = append(tasks, entry.Name())
		}
	}
	return tasks, nil
}

// Remove implements exec.Persistent.
func (e *Executor) Remove(ctx context.Context, task string) error {
	if !validID(task) {
		return fmt.Errorf("remove task %q: no such task", task)
	}
	c := &controller{executor: e, task: &api.Task{Id: task}, dir: e.directory(task)}
	return errors.Join(c.Terminate(ctx), c.Remove(ctx), c.Close())
}

func validID(id string) bool {
	return id != "" && id == filepath.Base(id) && filepath.IsLocal(id) && id != "."
}

func (e *Executor) directory(task string) directory {
	return directory(filepath.Join(e.config.Dir, task))
}

// find returns the task's instance, or nil if it was never started.
func (e *Executor) find(task string) (*instance, error) {
	e.mu.Lock()
	i := e.instances[task]
	e.mu.Unlock()
	if i != nil {
		return i, nil
	}
	i, err := load(task, e.directory(task))
	if i == nil {
		return nil, err
	}
	if err != nil {
		e.log.Error("failed to clean up after task", "task.id", task, "err", err)
	}
	return e.adopt(i)
}

// adopt registers i and watches for its exit. If a concurrent call has registered the task first,
// adopt returns that instance.
func (e *Executor) adopt(i *instance) (*instance, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if known := e.instances[i.task]; known != nil || e.closed {
		if i.shim != nil {
			i.shim.close()
		}
		if known == nil {
			return nil, exec.ErrControllerClosed
		}
		return known, nil
	}
	e.instances[i.task] = i
	e.watchers.Go(func() {
		if err := i.watch(e.closing); err != nil {
			e.log.Error("failed to clean up after task", "task.id", i.task, "err", err)
		}
	})
	return i, nil
}

// forget deletes the resources and directory of a task that is not running.
func (e *Executor) forget(task string) error {
	dir := e.directory(task)
	var held allocation
	if _, err := dir.read(allocationFile, &held); err != nil {
		e.log.Warn("failed to read task resource record", "task.id", task, "err", err)
	}
	err := held.remove()
	if err == nil {
		err = os.RemoveAll(string(dir))
	}
	if err != nil {
		return fmt.Errorf("clean up task %s: %w", task, err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if i := e.instances[task]; i != nil && i.shim != nil {
		i.shim.close()
	}
	delete(e.instances, task)
	return nil
}
