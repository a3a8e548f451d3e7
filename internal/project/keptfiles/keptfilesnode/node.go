package keptfilesnode

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"skep/api/skep"
	"skep/internal/data/fencing/fencingnode"
	"skep/internal/engine/localengine"
)

// maxParallel bounds the hand-overs that run at the same time.
const maxParallel = 8

// Node hands files over on one engine.
type Node struct {
	engine *localengine.Engine
	// turn orders the requests. That of a former leader may still be under way.
	turn chan struct{}
}

// New returns a Node.
func New(e *localengine.Engine) *Node { return &Node{engine: e, turn: make(chan struct{}, 1)} }

// HandOver carries out a request. The result of a hand-over says whether it has failed.
func (n *Node) HandOver(ctx context.Context, request *skep.NodeHandOverFiles) *skep.HandedOverFiles {
	select {
	case n.turn <- struct{}{}:
		defer func() { <-n.turn }()
	case <-ctx.Done():
		return nil
	}
	b := newBatch(ctx, n.engine)
	reply := &skep.HandedOverFiles{Results: make([]*skep.FileHandOverResult, len(request.GetHandOvers()))}
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for i, h := range request.GetHandOvers() {
		group.Go(func() error {
			reply.Results[i] = resultOf(b.handOver(ctx, h))
			return nil
		})
	}
	_ = group.Wait() // the errors are in the results
	return reply
}

type outcome = skep.FileHandOverResult_Outcome

func resultOf(o outcome, err error) *skep.FileHandOverResult {
	if isUnsupported(err) {
		o = skep.FileHandOverResult_UNSUPPORTED
	} else if err != nil {
		o = skep.FileHandOverResult_FAILED
	}
	return &skep.FileHandOverResult{Outcome: o, Reason: localengine.DescribeError(err)}
}

// containerOf returns the ID of a task's container, or "". It lists no other task, because the containerd image store looks
// up the image of each container that is listed.
func containerOf(ctx context.Context, docker *client.Client, taskID string) (string, error) {
	filters := client.Filters{}.Add("label", localengine.TaskIDLabel+"="+taskID)
	list, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filters})
	if err != nil {
		return "", fmt.Errorf("list the containers: %w", err)
	}
	// The list has the newest first. A task has two if the agent has created its container again while it was hidden.
	for _, c := range list.Items {
		if c.Labels[localengine.TaskIDLabel] == taskID && localengine.IsTask(c.Labels, c.Names...) {
			return c.ID, nil
		}
	}
	return "", nil
}

// batch has what the hand-overs of one request share.
type batch struct {
	docker *client.Client
	info   func() (system.Info, error)
}

func newBatch(ctx context.Context, e *localengine.Engine) *batch {
	docker := e.Docker(ctx)
	return &batch{
		docker: docker,
		info:   sync.OnceValues(func() (system.Info, error) { return e.Info(ctx) }),
	}
}

// taskContainer is a container with its upper directory.
type taskContainer struct {
	*container.InspectResponse
	layer layer
	// hasFiles is set if it has run, or has got the files of one that has.
	hasFiles bool
}

func (c *taskContainer) name() string { return strings.TrimPrefix(c.Name, "/") }

func (b *batch) handOver(ctx context.Context, h *skep.FileHandOver) (outcome, error) {
	heir, err := b.findHeir(ctx, h.GetTaskId())
	sources, isMoved := h.GetSourceTaskIds(), h.GetMoveId() != ""
	if isMoved && isUnsupported(err) { // an archive needs no upper directory
		heir.layer, sources, err = "", nil, nil
	}
	switch {
	case err != nil:
		return 0, err
	case heir == nil, heir.State.Status != container.StateCreated:
		return skep.FileHandOverResult_NOT_NEEDED, nil
	case IsHidden(heir.Name):
		return 0, errors.New("the new container was still hidden from the engine")
	case heir.hasFiles: // the request is a repeat
		return skep.FileHandOverResult_RECEIVED, heir.layer.sync()
	}
	withoutFiles := skep.FileHandOverResult_NOT_NEEDED
	for _, id := range sources {
		source, err := b.find(ctx, id)
		switch {
		case err != nil:
			return 0, err
		case source == nil:
			withoutFiles = skep.FileHandOverResult_GONE
		case source.hasFiles && source.Image != heir.Image: // the tag has moved
			return skep.FileHandOverResult_NOT_NEEDED, nil
		case source.hasFiles:
			return skep.FileHandOverResult_RECEIVED, b.exchange(ctx, source, heir)
		}
	}
	if isMoved {
		return skep.FileHandOverResult_RECEIVED, b.unpack(ctx, h, heir)
	}
	return withoutFiles, nil
}

// exchange gives heir the files of source, once that has stopped and cannot start again.
func (b *batch) exchange(ctx context.Context, source, heir *taskContainer) error {
	if err := b.lock(ctx, source); err != nil {
		return err
	}
	return source.layer.handOver(ctx, heir.layer)
}

// lock keeps a container whose files are passed on from starting again. It fails if the container runs.
func (b *batch) lock(ctx context.Context, source *taskContainer) error {
	errRuns := errors.New("the last container was still running")
	if source.State.Running {
		return errRuns
	}
	// The lock only guards against a 'docker start' in the next moments. Its failure is no reason to lose the files.
	_ = fencingnode.Lock(ctx, b.docker, source.InspectResponse)
	locked, err := b.docker.ContainerInspect(ctx, source.ID, client.ContainerInspectOptions{})
	if err != nil {
		return err
	}
	if locked.Container.State.Running { // it has started just before the lock
		return errRuns
	}
	return nil
}

// find returns the container of a task, or nil if there is none. It also returns the container with an unsupportedError.
func (b *batch) find(ctx context.Context, taskID string) (*taskContainer, error) {
	inspected, err := b.inspect(ctx, taskID)
	if err != nil || inspected == nil {
		return nil, err
	}
	return b.withLayer(ctx, inspected)
}

// findHeir is find for a task that is about to start. It removes a container that a stopping engine has left dead. The
// agent would not start that, but report that it has exited with status 0, so the task might not be replaced.
func (b *batch) findHeir(ctx context.Context, taskID string) (*taskContainer, error) {
	inspected, err := b.inspect(ctx, taskID)
	if err != nil || inspected == nil {
		return nil, err
	}
	if !inspected.State.Dead {
		return b.withLayer(ctx, inspected)
	}
	_, err = b.docker.ContainerRemove(ctx, inspected.ID, client.ContainerRemoveOptions{})
	if err != nil && !errdefs.IsNotFound(err) {
		return nil, fmt.Errorf("remove the new container, which the engine has left dead: %w", err)
	}
	return nil, nil
}

// inspect returns the container of a task, or nil if there is none.
func (b *batch) inspect(ctx context.Context, taskID string) (*container.InspectResponse, error) {
	id, err := containerOf(ctx, b.docker, taskID)
	if err != nil || id == "" {
		return nil, err
	}
	inspected, err := b.docker.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if errdefs.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &inspected.Container, nil
}

// withLayer returns nil for a container that the engine has begun to remove.
func (b *batch) withLayer(ctx context.Context, inspected *container.InspectResponse) (_ *taskContainer, err error) {
	c := &taskContainer{InspectResponse: inspected}
	if c.State.Dead || c.State.Status == container.StateRemoving {
		return nil, nil
	}
	if c.layer, err = b.layerOf(ctx, c.InspectResponse); err != nil {
		return c, err
	}
	marked, err := c.layer.isMarked()
	c.hasFiles = marked || c.State.Status != container.StateCreated
	return c, err
}

func (b *batch) layerOf(ctx context.Context, c *container.InspectResponse) (layer, error) {
	var dir string
	switch c.Driver {
	case "overlay2":
		if c.GraphDriver != nil {
			dir = c.GraphDriver.Data["UpperDir"]
		}
	case "overlayfs":
		info, err := b.info()
		if err != nil {
			return "", err
		}
		if dir, err = localengine.SnapshotUpperDir(ctx, info, c.ID); err != nil {
			return "", err
		}
	}
	if dir == "" {
		return "", unsupportedError{fmt.Errorf("its Docker Engine names no upper directory for the storage driver %s", c.Driver)}
	}
	return layer(dir), nil
}
