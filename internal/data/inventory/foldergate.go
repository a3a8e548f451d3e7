package inventory

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/copiedfiles"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/swarmds"
)

// FolderGate decides when the tasks with folders or live files may start on one engine. It lasts for one stream of assignments, because
// a task can be assigned before a reboot and start after it. Only one goroutine may call its methods.
type FolderGate struct {
	store  *store.Store
	ask    swarmds.Ask
	log    *slog.Logger
	nodeID string
	opened time.Time

	// passed has the IDs of the tasks that may start.
	passed  map[string]bool
	results chan FolderResult
	// While checking is set, only the goroutine of the check uses the next two fields.
	checking    bool
	silentSince time.Time
	nextCheck   time.Time
	running     sync.WaitGroup
}

// FolderResult is the outcome of a check.
type FolderResult struct {
	passed []string
	// someWait is set if other tasks of the check have not passed.
	someWait bool
}

// NewFolderGate returns the gate of a node. If ask is nil, it blocks no task.
func NewFolderGate(s *store.Store, ask swarmds.Ask, log *slog.Logger, nodeID string) *FolderGate {
	return &FolderGate{
		store: s, ask: ask, log: log, nodeID: nodeID, opened: time.Now(),
		passed: map[string]bool{}, results: make(chan FolderResult, 1),
	}
}

// Blocks reports whether t must not start before it has passed a check. It returns at once.
func (g *FolderGate) Blocks(s *store.Snapshot, t *api.Task) bool {
	if g.ask == nil || !claims.AboutToStart(t) || g.passed[t.GetId()] {
		return false
	}
	m := g.machine(s)
	return m.Paired() && len(claims.FoldersOf(s, m.Engine, t))+len(claims.TemporaryFoldersOf(t))+len(undecidedFiles(s, t)) > 0
}

// undecidedFiles returns the live files that t may still get, because its container has yet to be created.
func undecidedFiles(s *store.Snapshot, t *api.Task) []*skep.LiveFile {
	if t.GetStatus().GetState() != api.TaskState_ASSIGNED || len(state.LiveFiles(t)) > 0 {
		return nil
	}
	return copiedfiles.OfferedTo(s, t)
}

func (g *FolderGate) machine(s *store.Snapshot) pair.Machine {
	n, _ := s.Nodes.Get(g.nodeID)
	return pair.MachineOf(s.Nodes.Get, n)
}

// Check begins a check of the blocked tasks, which are keyed by ID, unless there are none or a check is running.
func (g *FolderGate) Check(ctx context.Context, blocked map[string]*api.Task) {
	if g.checking || len(blocked) == 0 {
		return
	}
	g.checking = true
	tasks, delay := slices.Collect(maps.Values(blocked)), time.Until(g.nextCheck)
	g.running.Go(func() {
		select {
		case <-time.After(delay):
			g.results <- g.check(ctx, tasks)
		case <-ctx.Done():
		}
	})
}

// Results delivers the outcome of each check, which the caller must pass to [FolderGate.Take].
func (g *FolderGate) Results() <-chan FolderResult { return g.results }

// Take ends a check. [FolderGate.Blocks] is false from now on for the tasks that have passed.
func (g *FolderGate) Take(r FolderResult) {
	g.checking = false
	s := g.store.Read()
	maps.DeleteFunc(g.passed, func(id string, _ bool) bool {
		t, exists := s.Tasks.Get(id)
		return !exists || model.Terminal(t.GetStatus().GetState())
	})
	for _, id := range r.passed {
		g.passed[id] = true
	}
	if r.someWait {
		g.nextCheck = time.Now().Add(retryInterval)
	}
}

// Wait waits for the running check, whose context must be done.
func (g *FolderGate) Wait() { g.running.Wait() }

// check asks the node about the folders of some tasks, and stores why those wait that do not pass.
func (g *FolderGate) check(ctx context.Context, tasks []*api.Task) (result FolderResult) {
	s, began := g.store.Read(), time.Now()
	m := g.machine(s)
	found, err := checkFolders(ctx, g.ask, m, requestFor(s, m.Engine, tasks))
	if err != nil {
		if ctx.Err() != nil || g.worthRetrying(m, began, err) {
			return FolderResult{someWait: true}
		}
		g.log.WarnContext(ctx, "starting tasks without knowing whether the disks with their folders are mounted",
			slog.String("node.id", g.nodeID), slog.Any("error", err))
	}
	g.silentSince = time.Time{}
	unmounted := found.GetUnmounted()
	for _, t := range tasks {
		own := claims.FoldersOf(s, m.Engine, t)
		i := slices.IndexFunc(unmounted, func(f *skep.UnmountedFolder) bool { return slices.Contains(own, f.Path) })
		if i >= 0 {
			result.someWait = true
			g.explain(ctx, t.GetId(), claims.UnmountedError(s, m.Engine, unmounted[i]))
			continue
		}
		if err := g.giveLiveFiles(ctx, t.GetId(), found.GetMissingFiles()); err != nil {
			result.someWait = true
			g.log.WarnContext(ctx, "failed to store the live files of a task", slog.String("task.id", t.GetId()), slog.Any("error", err))
			continue
		}
		result.passed = append(result.passed, t.GetId())
		g.explain(ctx, t.GetId(), "")
	}
	return result
}

// requestFor returns the question about the paths of some tasks on n.
func requestFor(s *store.Snapshot, n *api.Node, tasks []*api.Task) *skep.NodeCheckFolders {
	request := &skep.NodeCheckFolders{}
	for _, t := range tasks {
		request.Folders = append(request.Folders, claims.FoldersOf(s, n, t)...)
		request.TemporaryFolders = append(request.TemporaryFolders, claims.TemporaryFoldersOf(t)...)
		for _, f := range undecidedFiles(s, t) {
			request.Files = append(request.Files, f.Path)
		}
	}
	slices.Sort(request.Folders)
	request.Folders = slices.Compact(request.Folders)
	return request
}

// giveLiveFiles records the live files of a task. It gets a copy only of those that its node has said are missing,
// because a copy may still admit a user who was removed from the file.
func (g *FolderGate) giveLiveFiles(ctx context.Context, taskID string, missing []string) error {
	present := func(s *store.Snapshot) (*api.Task, map[string]string) {
		t, _ := s.Tasks.Get(taskID)
		paths := map[string]string{}
		for _, f := range undecidedFiles(s, t) {
			if !slices.Contains(missing, f.Path) {
				paths[f.Target] = f.Path
			}
		}
		return t, paths
	}
	if _, paths := present(g.store.Read()); len(paths) == 0 {
		return nil
	}
	return g.store.Update(ctx, func(tx *store.Tx) error {
		t, paths := present(tx.Snapshot)
		if len(paths) == 0 {
			return nil
		}
		t = model.Shallow(t)
		state.SetLiveFiles(t, paths)
		return tx.Update(t)
	})
}

// worthRetrying reports whether the tasks wait for another attempt, after the one that began at the given time has failed.
func (g *FolderGate) worthRetrying(m pair.Machine, began time.Time, err error) bool {
	if model.KindOf(err) == model.Unimplemented || !m.Paired() {
		return false
	}
	// The last failure may be that of tasks which were stopped long ago.
	if g.silentSince.IsZero() || began.Sub(g.nextCheck) > patience {
		g.silentSince = began
	}
	since := g.silentSince
	// A swarmd that is known to be down gets no more time, unless its machine may have just booted.
	if stored, _ := collection.Inventories().Get(g.store.Read(), state.InventoryID(g.nodeID)); stored.GetError() != "" {
		since = g.opened
	}
	return time.Since(since) < PatienceWith(m)
}

// explain stores why a task waits for a disk. An empty reason deletes an earlier one.
func (g *FolderGate) explain(ctx context.Context, taskID, reason string) {
	isOutdated := func(t *api.Task) bool {
		if reason == "" {
			return claims.AwaitsDisk(t)
		}
		return claims.AboutToStart(t) && t.GetStatus().GetErr() != reason
	}
	if t, _ := g.store.Read().Tasks.Get(taskID); !isOutdated(t) {
		return
	}
	err := g.store.Update(ctx, func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(taskID)
		if !isOutdated(t) {
			return nil
		}
		t = model.Shallow(t)
		t.Status = model.Shallow(t.Status)
		t.Status.Err = reason
		return tx.Update(t)
	})
	if err != nil && ctx.Err() == nil {
		g.log.WarnContext(ctx, "failed to store whether a task waits for a disk", slog.String("task.id", taskID), slog.Any("error", err))
	}
}

// checkFolders asks m which of the requested folders lack their disk, and which files are missing.
func checkFolders(ctx context.Context, ask swarmds.Ask, m pair.Machine, request *skep.NodeCheckFolders) (*skep.NodeFolders, error) {
	ctx, cancel := context.WithTimeout(ctx, currentTimeout)
	defer cancel()
	reply, err := ask(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_CheckFolders{CheckFolders: request}})
	return reply.GetFolders(), err
}
