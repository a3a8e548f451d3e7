package enginestop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"skep/agent"
	"skep/internal/engine/localengine"
	"skep/internal/project/keptfiles/keptfilesnode"
	"skep/model"
)

const (
	// engineGrace is what an engine that shuts down gives each task.
	engineGrace = 10 * time.Second
	// answerTimeout limits the wait for the engine's description, and that for the leader's orders to reach it.
	answerTimeout = 30 * time.Second
	hideTimeout   = time.Minute
	pollInterval  = 200 * time.Millisecond
	taskIDLabel   = "com.docker.swarm.task.id"
	nodeIDLabel   = "com.docker.swarm.node.id"
)

// Stop returns once the containers have stopped, and are hidden from the engine's agent. It leaves an engine alone that is not a worker.
func Stop(ctx context.Context, docker *client.Client, log *slog.Logger) error {
	s := stopper{docker: docker, announce: announce, log: log, seen: map[string]bool{}}
	return s.run(ctx)
}

// BeforeLeave is [Stop] for an engine that is about to leave the swarm, which would kill its tasks. It stops them even
// if the leader refuses, but only if the engine is the node nodeID.
func BeforeLeave(ctx context.Context, docker *client.Client, nodeID string, log *slog.Logger) error {
	s := stopper{docker: docker, announce: announce, log: log, seen: map[string]bool{}}
	engine, err := s.describe(ctx)
	if err != nil {
		return err
	}
	hasNoAgent := engine.Swarm.LocalNodeState != swarm.LocalNodeStateInactive && engine.Swarm.NodeID == ""
	if hasNoAgent && nodeID != "" { // as after a leave that has timed out
		s.abandonedBy = nodeID
		return s.stopTwice(ctx)
	}
	if !isWorker(engine) || engine.Swarm.NodeID != nodeID {
		return nil
	}
	if s.announce(ctx, engine) == nil {
		s.awaitOrders(ctx)
	}
	return s.stopTwice(ctx)
}

func isWorker(engine system.Info) bool {
	role := engine.Swarm
	return role.LocalNodeState != swarm.LocalNodeStateInactive && role.NodeID != "" && !role.ControlAvailable
}

type stopper struct {
	docker   *client.Client
	announce func(context.Context, system.Info) error
	dataDir  string
	log      *slog.Logger
	// seen holds the IDs of the containers that have been dealt with.
	seen map[string]bool
	// abandonedBy is set if the engine's agent has exited, and so carries out no order. Only that node's tasks are stopped.
	abandonedBy string
}

func (s *stopper) describe(ctx context.Context) (system.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	described, err := s.docker.Info(ctx, client.InfoOptions{})
	if err != nil {
		return system.Info{}, fmt.Errorf("ask the Docker Engine: %w", err)
	}
	s.dataDir = described.Info.DockerRootDir
	return described.Info, nil
}

func (s *stopper) run(ctx context.Context) error {
	engine, err := s.describe(ctx)
	if err != nil || !isWorker(engine) {
		return err
	}
	switch err := s.announce(ctx, engine); {
	case errors.Is(err, errNoLeader):
		s.log.WarnContext(ctx, "stopping the tasks without the leader", slog.Any("error", err))
	case err != nil:
		// That leader would see ordinary exits, and might never restart a task that exits with 0.
		return fmt.Errorf("no task was stopped, because the leader could not be told: %w", err)
	default:
		s.awaitOrders(ctx)
	}
	err = s.stopTwice(ctx)
	s.hide(ctx)
	return err
}

// hide keeps the engine from deleting the stopped containers. A failure must not hold up its shutdown.
func (s *stopper) hide(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, hideTimeout)
	defer cancel()
	if err := keptfilesnode.HideContainers(ctx, s.docker); err != nil {
		s.log.WarnContext(ctx, "Docker may delete the files and logs of some containers", slog.Any("error", err))
	}
}

// stopTwice also stops a task that was being prepared, and has started meanwhile.
func (s *stopper) stopTwice(ctx context.Context) error {
	first := s.stopAll(ctx)
	return errors.Join(first, s.stopAll(ctx))
}

// runningTask is the container of a task, with the engine's record of that task.
type runningTask struct {
	container.Summary
	record agent.Record
}

// wanted reports whether the engine has no order to stop t.
func (t runningTask) wanted() bool {
	return !t.record.Gone && model.Wanted(t.record.Task.GetDesiredState())
}

func (s *stopper) runningTasks(ctx context.Context) ([]runningTask, error) {
	containers, err := s.docker.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the containers: %w", err)
	}
	records, err := ReadTasks(s.dataDir)
	if err != nil {
		return nil, fmt.Errorf("read the grace periods: %w", err)
	}
	var tasks []runningTask
	for _, c := range containers.Items {
		isOfOtherNode := s.abandonedBy != "" && c.Labels[nodeIDLabel] != s.abandonedBy
		if localengine.IsTask(c.Labels, c.Names...) && !isOfOtherNode {
			tasks = append(tasks, runningTask{c, records[c.Labels[taskIDLabel]]})
		}
	}
	return tasks, nil
}

// awaitOrders waits until the engine has the leader's order to stop each task. An engine without that order signals
// a task a second time when its health check fails.
func (s *stopper) awaitOrders(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		tasks, err := s.runningTasks(ctx)
		if err != nil || !slices.ContainsFunc(tasks, runningTask.wanted) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.C:
		}
	}
}

// stopAll stops the running tasks in parallel.
func (s *stopper) stopAll(ctx context.Context) error {
	tasks, err := s.runningTasks(ctx)
	if err != nil {
		return err
	}
	failures := make([]error, len(tasks))
	var stopping sync.WaitGroup
	for i, t := range tasks {
		if s.seen[t.ID] {
			continue
		}
		s.seen[t.ID] = true
		stopping.Go(func() {
			if err := s.stop(ctx, t); err != nil && !cerrdefs.IsNotFound(err) {
				failures[i] = fmt.Errorf("stop container %s: %w", t.Names[0], err)
			}
		})
	}
	stopping.Wait()
	return errors.Join(failures...)
}

func graceOf(task agent.Record) time.Duration {
	if grace := task.Task.GetSpec().GetContainer().GetStopGracePeriod(); grace != nil {
		return grace.AsDuration()
	}
	return engineGrace
}

func (s *stopper) stop(ctx context.Context, t runningTask) error {
	grace := graceOf(t.record)
	s.log.InfoContext(ctx, "stopping a task", slog.String("container", t.Names[0]), slog.Duration("grace", grace))
	if !t.wanted() && s.abandonedBy == "" {
		return s.await(ctx, t.ID, grace)
	}
	_, err := s.docker.ContainerStop(ctx, t.ID, client.ContainerStopOptions{Timeout: new(int(math.Ceil(grace.Seconds())))})
	return err
}

// await waits for a container that the engine is stopping.
func (s *stopper) await(ctx context.Context, id string, grace time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, grace+answerTimeout)
	defer cancel()
	wait := s.docker.ContainerWait(ctx, id, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case <-wait.Result:
		return nil
	case err := <-wait.Error:
		return err
	}
}
