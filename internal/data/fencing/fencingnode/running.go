package fencingnode

import (
	"context"
	"fmt"
	"time"

	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/model"
)

// The leader sends a request at each start and each exit, and a list costs the engine milliseconds for each container
// in it. Between two lists, the Guard therefore asks only about the tasks whose containers may be running.

// maxListAge limits the reliance on events, which an engine can drop. It is shorter than any wait that the leader allows,
// so a request that no event has ended always gets a new list.
const maxListAge = 4 * time.Second

// runningTasks reports for each of the ended tasks whether its container runs or is paused. It requires the turn.
func (g *Guard) runningTasks(ctx context.Context, ended []*skep.EndedTask) (running map[string]bool, err error) {
	starts, startsKnown := g.events.takeStarts()
	notRunning := g.notRunning
	g.notRunning = nil // after a failure, those starts are lost
	if startsKnown && notRunning != nil && time.Since(g.listedAt) < maxListAge {
		running, err = g.findRunning(ctx, ended, func(id string) bool { return !notRunning[id] || starts[id] })
	} else {
		g.listedAt = time.Now()
		running, err = g.listRunning(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("its engine failed to list the containers: %w", err)
	}
	g.notRunning = map[string]bool{}
	for _, t := range ended {
		if !running[t.GetTaskId()] {
			g.notRunning[t.GetTaskId()] = true
		}
	}
	return running, nil
}

// listRunning returns the IDs of all tasks whose containers run or are paused.
func (g *Guard) listRunning(ctx context.Context) (map[string]bool, error) {
	containers, err := g.engine.Containers(ctx)
	if err != nil {
		return nil, err
	}
	running := map[string]bool{}
	for _, c := range containers {
		if localengine.IsTask(c.Labels, c.Names...) {
			running[c.Labels[localengine.TaskIDLabel]] = true
		}
	}
	return running, nil
}

// findRunning is listRunning for those of the ended tasks that mayRun selects.
func (g *Guard) findRunning(ctx context.Context, ended []*skep.EndedTask, mayRun func(taskID string) bool) (map[string]bool, error) {
	running := map[string]bool{}
	for _, t := range ended {
		id := t.GetTaskId()
		if !mayRun(id) {
			continue
		}
		_, err := taskcontainer.Find(ctx, g.engine, id, client.ContainerListOptions{Filters: client.Filters{}})
		if err != nil && model.KindOf(err) != model.NotFound {
			return nil, err
		}
		running[id] = err == nil
	}
	return running, nil
}
