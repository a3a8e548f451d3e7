package docker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/client"

	"skep/agent/exec"
	"skep/api"
	"skep/internal/docker/engineclient"
	"skep/model/template"
)

// Config configures an Executor. Only Node is required.
type Config struct {
	// Node is the node ID. It distinguishes this node's containers from others on the engine.
	Node string
	// Host is the engine's address, such as unix:///run/docker.sock. The default is DOCKER_HOST,
	// or else Docker's default socket.
	Host string
	// FilesDir holds the secrets and configs of tasks and is created if needed. It should be on
	// tmpfs, and the engine must see it at the same path. The default is under exec.MemoryDir.
	FilesDir string
	// ImagesDir records the images pulled for tasks, which are removed after a day without use. If
	// it is empty, images are never removed.
	ImagesDir string
	// Generic are the machine's generic resources.
	Generic []*api.GenericResource
	// Log may be nil.
	Log *slog.Logger
}

// Executor runs tasks as containers. It is safe for concurrent use.
type Executor struct {
	config Config
	engine *engineclient.Client
	log    *slog.Logger
}

var (
	_ exec.Executor = (*Executor)(nil)
	_ exec.Keeper   = (*Executor)(nil)
)

// New returns an Executor. The engine does not have to be running yet.
func New(config Config) (*Executor, error) {
	options := []client.Opt{client.FromEnv, client.WithUserAgent("skep")}
	if config.Host != "" {
		options = append(options, client.WithHost(config.Host))
	}
	if memory := exec.MemoryDir(); config.FilesDir == "" && memory != "" {
		config.FilesDir = filepath.Join(memory, "skep-"+config.Node)
	}
	engine, err := engineclient.New(options...)
	if err != nil {
		return nil, fmt.Errorf("configure the Docker client: %w; check DOCKER_HOST and the other DOCKER_ variables in swarmd's environment", err)
	}
	e := &Executor{config: config, engine: engine, log: config.Log}
	if e.log == nil {
		e.log = slog.New(slog.DiscardHandler)
	}
	return e, nil
}

// Close releases the executor and leaves containers running. No operation may be in progress.
func (e *Executor) Close() error {
	_ = os.Remove(e.config.FilesDir) // fails while tasks still have files there
	return e.engine.Close()
}

// Configure implements exec.Executor. Node-local networks need no configuration.
func (e *Executor) Configure(context.Context, *api.Node) error { return nil }

// SetNetworkBootstrapKeys implements exec.Executor. This executor has no overlay networks.
func (e *Executor) SetNetworkBootstrapKeys([]*api.EncryptionKey) error { return nil }

// Controller implements exec.Executor.
func (e *Executor) Controller(task *api.Task, deps exec.Dependencies) (exec.Controller, error) {
	if id := task.GetId(); !validID(id) {
		return nil, fmt.Errorf("task ID %q is not a valid directory name", id)
	}
	if err := check(task); err != nil {
		return nil, err
	}
	data := template.New(task, deps.Node())
	return &controller{executor: e, id: task.GetId(), container: data.Task.Name, task: task, deps: deps}, nil
}

const listTimeout = 10 * time.Second

// Tasks implements exec.Keeper.
func (e *Executor) Tasks() ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
	defer cancel()
	containers, err := e.containers(ctx, labelNode, e.config.Node)
	if err != nil {
		return nil, err
	}
	tasks, err := e.files().Tasks()
	tasks = slices.AppendSeq(tasks, maps.Keys(containers))
	slices.Sort(tasks)
	return slices.Compact(tasks), err
}

// Remove implements exec.Keeper.
func (e *Executor) Remove(ctx context.Context, task string) error {
	if !validID(task) {
		return fmt.Errorf("remove task %q: no such task", task)
	}
	containers, err := e.containers(ctx, labelTaskID, task)
	if err != nil {
		return err
	}
	c := &controller{executor: e, id: task, container: containers[task]}
	if c.container == "" {
		return c.removeFiles()
	}
	return errors.Join(c.Terminate(ctx), c.Remove(ctx), c.Close())
}

func validID(id string) bool {
	return id != "" && id == filepath.Base(id) && filepath.IsLocal(id) && id != "."
}

// containers maps task IDs to the IDs of the containers that have the given label.
func (e *Executor) containers(ctx context.Context, label, value string) (map[string]string, error) {
	found, err := e.engine.Current(ctx).ContainerList(ctx, client.ContainerListOptions{
		All: true, Filters: make(client.Filters).Add("label", label+"="+value),
	})
	if err != nil {
		return nil, engineError(ctx, "list the containers", err)
	}
	byTask := make(map[string]string, len(found.Items))
	for _, c := range found.Items {
		byTask[c.Labels[labelTaskID]] = c.ID
	}
	return byTask, nil
}
