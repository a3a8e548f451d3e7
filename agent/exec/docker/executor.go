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
	"skep/template"
)

// Config is what an Executor is made of. Only Node is required.
type Config struct {
	// Node is the ID of this node: what tells its containers from those of others on the same engine.
	Node string
	// Host is where the engine listens, as in unix:///run/docker.sock. Empty is as the environment says
	// (DOCKER_HOST and its kin), else the engine's own default.
	Host string
	// FilesDir holds the secrets and configs of tasks. It should lie in memory, and the engine must find it
	// under the same path. It is created if need be. Empty is a directory below exec.MemoryDir.
	FilesDir string
	// ImagesDir notes which images were pulled for tasks, so that they are removed when nothing has used them for
	// a day. Empty is nowhere: then images stay.
	ImagesDir string
	// Generic are the machine's generic resources.
	Generic []*api.GenericResource
	// Log is nil for none.
	Log *slog.Logger
}

// Executor runs tasks as containers. It is safe for concurrent use.
type Executor struct {
	config Config
	engine *client.Client
	log    *slog.Logger
}

var (
	_ exec.Executor = (*Executor)(nil)
	_ exec.Keeper   = (*Executor)(nil)
)

// New returns an executor on an engine, which need not answer yet.
func New(config Config) (*Executor, error) {
	options := []client.Opt{client.FromEnv, client.WithUserAgent("skep")}
	if config.Host != "" {
		options = append(options, client.WithHost(config.Host))
	}
	if memory := exec.MemoryDir(); config.FilesDir == "" && memory != "" {
		config.FilesDir = filepath.Join(memory, "skep-"+config.Node)
	}
	engine, err := client.New(options...)
	if err != nil {
		return nil, fmt.Errorf("configure the Docker client: %w; check DOCKER_HOST and the other DOCKER_ variables in swarmd's environment", err)
	}
	e := &Executor{config: config, engine: engine, log: config.Log}
	if e.log == nil {
		e.log = slog.New(slog.DiscardHandler)
	}
	return e, nil
}

// Close ends the executor and leaves the containers running. Verbs must have ended.
func (e *Executor) Close() error {
	_ = os.Remove(e.config.FilesDir) // unless a task still has something there
	return e.engine.Close()
}

// Configure implements exec.Executor. Containers on local networks need to know nothing of it.
func (e *Executor) Configure(context.Context, *api.Node) error { return nil }

// SetNetworkBootstrapKeys implements exec.Executor. There are no overlay networks on such a node.
func (e *Executor) SetNetworkBootstrapKeys([]*api.EncryptionKey) error { return nil }

// Controller implements exec.Executor. The error says why this executor can never run the task.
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

// listTime bounds how long the engine may take to list containers.
const listTime = 10 * time.Second

// Tasks implements exec.Keeper.
func (e *Executor) Tasks() ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), listTime)
	defer cancel()
	containers, err := e.containers(ctx, labelNode, e.config.Node)
	if err != nil {
		return nil, err
	}
	tasks, err := e.withFiles()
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

// containers returns the containers with a label, by the ID of their task.
func (e *Executor) containers(ctx context.Context, label, value string) (map[string]string, error) {
	found, err := e.engine.ContainerList(ctx, client.ContainerListOptions{
		All: true, Filters: make(client.Filters).Add("label", label+"="+value),
	})
	if err != nil {
		return nil, explain(ctx, "list the containers", err)
	}
	byTask := make(map[string]string, len(found.Items))
	for _, c := range found.Items {
		byTask[c.Labels[labelTaskID]] = c.ID
	}
	return byTask, nil
}
