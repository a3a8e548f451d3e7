package fencingnode

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/model"
)

// lockNetwork does not exist. An engine lets a stopped container be connected to it all the same, and then fails each
// start with "network replaced-by-a-new-task not found".
const lockNetwork = "replaced-by-a-new-task"

// Guard stops and locks the containers of the tasks that have ended, as the leader orders. Package fencing has the rules.
type Guard struct {
	engine  *localengine.Engine
	log     *slog.Logger
	isProxy func(*api.TaskSpec) bool
	events  taskEvents
	stops   chan stopOrder
	// stopping has the IDs of the containers that have been signalled. Many programs exit abruptly at a second signal.
	stopping sync.Map
	// outlived has those of them that [Guard.OutlivedSignal] reports.
	outlived sync.Map
	// refusing has those that [Guard.Refuses] reports.
	refusing sync.Map

	// turn orders the requests, and guards the fields below. That of a former leader may still be under way.
	turn chan struct{}
	// locked has the IDs of the tasks whose containers were locked or gone at the last request.
	locked map[string]bool
	// notRunning has the IDs of the ended tasks whose containers did not run at the last request. It is nil if that failed.
	notRunning map[string]bool
	// listedAt is when the engine was last asked for all of its running containers.
	listedAt time.Time
}

// New returns a Guard, which needs Run. isProxy recognizes the proxy of the sites by its image, arguments and environment.
func New(e *localengine.Engine, isProxy func(*api.TaskSpec) bool, log *slog.Logger) *Guard {
	return &Guard{engine: e, log: log, isProxy: isProxy, stops: make(chan stopOrder), turn: make(chan struct{}, 1)}
}

// Run follows the engine's events, and stops containers, until ctx is done. A stop outlasts the request that ordered it.
func (g *Guard) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { g.events.run(ctx, g.engine, g.log) })
	for {
		select {
		case <-ctx.Done():
			return
		case order := <-g.stops:
			if _, signalled := g.stopping.LoadOrStore(order.container.ID, true); !signalled {
				running.Go(func() { g.stop(ctx, order) })
			}
		}
	}
}

// Serve carries out the orders, and describes the containers.
func (g *Guard) Serve(ctx context.Context, request *skep.NodeGuardContainers) (*skep.GuardedContainers, error) {
	g.events.await(ctx, request.GetAfter(), request.GetWait().AsDuration())
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	stopping, err := g.beginDirectStops(ctx, request.GetStops())
	if err != nil {
		return nil, err
	}
	g.events.awaitStopEvents(ctx, request.GetTasks())
	// The events are read first, so that the version is outdated if a container changes during the rest.
	version, exits := g.events.current()
	running, err := g.runningTasks(ctx, request.GetTasks())
	if err != nil {
		return nil, err
	}
	reply := &skep.GuardedContainers{Version: version, Stopping: stopping}
	locked := map[string]bool{}
	for _, order := range request.GetTasks() {
		id := order.GetTaskId()
		if order.GetMayHold() && g.events.causeOf(id).byClient() && !exits[id].startedAgain {
			reply.Held = append(reply.Held, id)
			continue
		}
		wasStopped := exits[id].stopped
		needsLock := order.GetLock() && !g.locked[id]
		mayHaveFailedToStart := wasStopped && order.GetEndedWithoutOrder() && !g.locked[id]
		found := guarded{locked: g.locked[id], settled: g.locked[id]}
		if running[id] || needsLock || mayHaveFailedToStart {
			if found, err = g.apply(ctx, order); err != nil {
				return nil, fmt.Errorf("examine the container of task %s: %w", id, err)
			}
		}
		if found.runs {
			reply.Running = append(reply.Running, id)
		}
		if found.settled {
			reply.Locked = append(reply.Locked, id)
		}
		if wasStopped && (found.runs || found.failedToStart) {
			exits[id] = firstExit{stopped: true, startedAgain: true}
		}
		locked[id] = found.locked
	}
	g.locked = locked
	for id, exit := range exits {
		if exit.stopped {
			reply.Stopped = append(reply.Stopped, id)
		}
		if exit.stopped && exit.startedAgain {
			reply.Restarted = append(reply.Restarted, id)
		}
	}
	return reply, nil
}

// guarded is the state of a container after its orders.
type guarded struct {
	runs, failedToStart bool
	// locked means that it cannot start, and settled that nothing more can be done to that end.
	locked, settled bool
}

// apply carries out the orders for one container.
func (g *Guard) apply(ctx context.Context, order *skep.EndedTask) (guarded, error) {
	c, err := g.inspect(ctx, order.GetTaskId())
	if err != nil {
		return guarded{}, err
	}
	if c != nil && c.State.Dead { // the engine has begun to remove it, and refuses both a start and a lock
		c = nil
	}
	failedToStart := c != nil && c.State.Error != "" && !isLocked(c)
	if c != nil && order.GetLock() && !c.State.Running && !isLocked(c) {
		g.lock(ctx, c)
		if c, err = g.inspect(ctx, order.GetTaskId()); err != nil { // it may have started just before the lock
			return guarded{}, err
		}
	}
	if c == nil {
		return guarded{failedToStart: failedToStart, locked: true, settled: true}, nil
	}
	if !c.State.Running {
		return guarded{failedToStart: failedToStart, locked: isLocked(c), settled: order.GetLock()}, nil
	}
	if grace := order.GetStopGrace(); grace != nil {
		select {
		case g.stops <- stopOrder{container: c, grace: grace.AsDuration()}:
		case <-ctx.Done():
			return guarded{}, ctx.Err()
		}
	}
	return guarded{runs: true}, nil
}

// inspect returns the container of a task, or nil if there is none. Unlike a listing, it waits for a start that is under way.
func (g *Guard) inspect(ctx context.Context, taskID string) (*container.InspectResponse, error) {
	found, err := taskcontainer.Find(ctx, g.engine, taskID, client.ContainerListOptions{All: true, Filters: client.Filters{}})
	if err != nil {
		return nil, ignoreMissingContainer(err)
	}
	r, err := found.Docker.ContainerInspect(ctx, found.ID, client.ContainerInspectOptions{})
	if err != nil {
		return nil, ignoreMissingContainer(err)
	}
	return &r.Container, nil
}

func ignoreMissingContainer(err error) error {
	if errdefs.IsNotFound(err) || model.KindOf(err) == model.NotFound {
		return nil
	}
	return err
}

func isLocked(c *container.InspectResponse) bool {
	return c.NetworkSettings != nil && c.NetworkSettings.Networks[lockNetwork] != nil
}

// lock keeps a stopped container from starting. One that uses the network of another container cannot be locked, and is
// killed if it starts beside its replacement.
func (g *Guard) lock(ctx context.Context, c *container.InspectResponse) {
	err := Lock(ctx, g.engine.Docker(ctx), c)
	if err == nil {
		g.engine.Assumptions.Record(containersCanBeLocked, true)
		return
	}
	if ctx.Err() != nil {
		return
	}
	g.log.WarnContext(ctx, "failed to keep the container of a replaced task from starting",
		slog.String("container", c.Name), slog.Any("error", err))
	if refusesLock(ctx, g.engine.Docker(ctx), c.ID, err) {
		g.engine.Assumptions.Record(containersCanBeLocked, false)
	}
}
