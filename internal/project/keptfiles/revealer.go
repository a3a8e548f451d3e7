package keptfiles

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"skep/api/skep"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

const revealRetryInterval = 2 * time.Second

// Revealer has the hidden containers of each engine renamed or removed. An engine need not have announced its stop, so
// the Revealer asks after every change of a node, and whenever a task is deleted. All fields are required.
type Revealer struct {
	Store *store.Store
	Ask   swarmds.Ask
	Log   *slog.Logger
}

// Run works until ctx is done. Only the leader runs it.
func (r *Revealer) Run(ctx context.Context) error {
	isDeleted := func(c store.Change) bool { return c.New == nil }
	followMachines(ctx, r.Store, isDeleted, r.follow)
	return nil
}

// follow sends a request whenever the engine's node or its tasks differ from those at the last one that succeeded.
func (r *Revealer) follow(ctx context.Context, nodeID string, wake <-chan struct{}) {
	var sentVersion uint64
	var sentTasks []string
	repeat(ctx, wake, revealRetryInterval, func(ctx context.Context) (done bool) {
		s := r.Store.Read()
		m := machineOf(s, nodeID)
		if !takesTasks(m) || !handsOver(s, nodeID) || model.NodeLost(m.Swarmd) {
			return true
		}
		nodeVersion := m.Engine.GetMeta().GetVersion().GetIndex()
		tasks := idsOf(slices.SortedFunc(s.TasksOn(nodeID), model.ByCreation))
		if nodeVersion == sentVersion && slices.Equal(tasks, sentTasks) {
			return true
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		request := &skep.NodeRevealContainers{TaskIds: tasks}
		if _, err := r.Ask(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_RevealContainers{RevealContainers: request}}); err != nil {
			r.Log.DebugContext(ctx, "failed to reveal a node's hidden containers; retrying", slog.String("node.id", nodeID), slog.Any("error", err))
			return false
		}
		sentVersion, sentTasks = nodeVersion, tasks
		return true
	})
}
