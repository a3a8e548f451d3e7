package readiness

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// A task is read less often the longer it takes, because for each read the kernel walks all connections of the machine.
	minInterval     = 100 * time.Millisecond
	maxHeldInterval = time.Second
	maxInterval     = time.Minute

	nodeTimeout       = 5 * time.Second
	maxPendingChanges = 1000
)

// Watcher asks the nodes where tasks listen. All fields are required.
type Watcher struct {
	Store *store.Store
	// Ask sends a request to the swarmd of a machine and returns its reply.
	Ask func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error)
	Log *slog.Logger
}

// watch is a task that has not been seen to listen.
type watch struct {
	task *api.Task
	// heardAt is when its node last listed its sockets, or else when the watch began.
	began, heardAt, due time.Time
	// sockets is the latest reading, and nil if the node gave none.
	sockets *skep.TaskSockets
}

// Run watches the tasks until ctx is done. Only the leader runs it.
func (w *Watcher) Run(ctx context.Context) error {
	snapshot, changes := w.Store.SubscribeWhere(concernsProject, maxPendingChanges,
		store.KindKey(store.KindTask), store.KindKey(store.KindService))
	defer changes.Close()
	watches := watchesOf(snapshot, nil)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changes.Ready():
			watches = watchesOf(changes.Resync(), watches)
		case <-whenDue(watches):
			w.readDue(ctx, watches)
		}
	}
}

func concernsProject(c store.Change) bool {
	for _, object := range []store.Object{c.Old, c.New} {
		switch o := object.(type) {
		case *api.Service:
			if state.FromCompose(o.GetSpec()) {
				return true
			}
		case *api.Task:
			if state.KeptStarting(o) || o.GetServiceAnnotations().GetLabels()[state.ComposeLabel] != "" {
				return true
			}
		}
	}
	return false
}

// watchesOf returns the watches for a snapshot by task ID, continuing the earlier ones.
func watchesOf(s *store.Snapshot, earlier map[string]*watch) map[string]*watch {
	watches, now := map[string]*watch{}, time.Now()
	for service := range s.Services.All() {
		svc, isServer := serverOf(s, service)
		for t := range s.TasksOf(service.GetId()) {
			unmarked := isServer && runs(t) && !state.Listens(t) && svc.ServingPorts(t) != ""
			if !unmarked && !state.KeptStarting(t) {
				continue
			}
			next := earlier[t.GetId()]
			if next == nil {
				next = &watch{began: now, heardAt: now, due: now}
			}
			next.task = t
			watches[t.GetId()] = next
		}
	}
	return watches
}

func runs(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.GetDesiredState())
}

// whenDue returns nil if there is no watch.
func whenDue(watches map[string]*watch) <-chan time.Time {
	if len(watches) == 0 {
		return nil
	}
	wait := maxInterval
	for _, x := range watches {
		wait = min(wait, time.Until(x.due))
	}
	return time.After(wait)
}

// readDue reads the tasks that are due, with one request for each node.
func (w *Watcher) readDue(ctx context.Context, watches map[string]*watch) {
	byNode := map[string][]*watch{}
	for _, x := range watches {
		if time.Until(x.due) <= minInterval/2 {
			byNode[x.task.GetNodeId()] = append(byNode[x.task.GetNodeId()], x)
		}
	}
	var nodes sync.WaitGroup
	for _, due := range byNode {
		nodes.Go(func() {
			w.read(ctx, due)
			for _, x := range due {
				w.record(ctx, x)
			}
		})
	}
	nodes.Wait()
}

// read asks one node for the sockets of its tasks.
func (w *Watcher) read(ctx context.Context, due []*watch) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	request := &skep.NodeListSockets{}
	for _, x := range due {
		request.TaskIds = append(request.TaskIds, x.task.GetId())
	}
	var reply *skep.NodeMessage
	if m := machineOf(w.Store.Read(), due[0].task); listsSockets(m) {
		// An error counts as silence. Health reports the node.
		reply, _ = w.Ask(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_ListSockets{ListSockets: request}})
	}
	now := time.Now()
	for _, x := range due {
		x.sockets = reply.GetSockets().GetTasks()[x.task.GetId()]
		if x.sockets != nil {
			x.heardAt = now
		}
		limit := maxInterval
		if state.KeptStarting(x.task) {
			limit = maxHeldInterval
		}
		x.due = now.Add(min(max(now.Sub(x.began)/10, minInterval), limit))
	}
}

// record stores what the latest reading changes.
func (w *Watcher) record(ctx context.Context, x *watch) {
	r := reading{sockets: x.sockets, silence: time.Since(x.heardAt), proxies: site.Proxies(w.Store.Read())}
	err := w.Store.Update(ctx, func(tx *store.Tx) error {
		stored, _ := tx.Tasks.Get(x.task.GetId())
		if t := r.apply(tx.Snapshot, stored, tx.Now()); t != nil {
			return tx.Update(t)
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		w.Log.WarnContext(ctx, "failed to store whether a task listens", slog.String("task.id", x.task.GetId()), slog.Any("error", err))
	}
}
