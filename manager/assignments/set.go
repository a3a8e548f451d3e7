package assignments

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/engine/enginesafe"
	"skep/model"
	"skep/store"
)

// Set tracks the assignments of one node. Create one per stream with NewSet. Send the result of
// Complete or Resume, then the result of every later call, in order and without gaps.
//
// The snapshot or commits passed to a call must not be older than those of the previous call. Messages
// stay under 4 MiB. The exception is the COMPLETE message, which must list every started task because
// the worker stops the tasks it omits.
type Set struct {
	// AwaitsLogin, if set, reports whether a task's registry login must be fetched first. Such a task is
	// withheld like one that awaits secrets; see [Set.Lacking].
	AwaitsLogin func(*store.Snapshot, *api.Task) bool
	// AwaitsFolders, if set, reports whether a task must not start before its node has checked its folders. Such a task
	// is withheld, or only told to be ready if the worker may have it already; see [Set.Blocked].
	AwaitsFolders func(*store.Snapshot, *api.Task) bool

	node  string
	tasks map[string]*assigned
	deps  map[dependency]*dependencyState
	// provided holds driver-backed secrets by the ID sent to the worker. lacking holds the tasks still
	// waiting for some.
	provided map[string]*api.Secret
	lacking  map[string]*api.Task
	// blocked contains the tasks that await their folders.
	blocked map[string]*api.Task
	// volumes holds the volumes that are published to the node or being unpublished from it.
	volumes map[string]*volume
	// version increases whenever the keys of deps change.
	version uint64
	// sequence numbers the messages, and syncs the snapshots loaded.
	sequence, syncs uint64
	// Pending changes of the current call, in order.
	changedTasks []string
	removedTasks []string
	touchedDeps  []dependency

	changedVolumes []string
}

// assigned is one task of the node.
type assigned struct {
	// task is the latest version that affected the assignment. Its status may be stale.
	task     *api.Task
	retained bool   // counted in the refs of its dependencies
	sent     bool   // the worker has it
	changed  bool   // the worker's version is stale
	seen     uint64 // the last sync that found it
}

// dependencyState tracks a secret or config in the set.
type dependencyState struct {
	sent    proto.Message // the worker's version, or nil
	refs    int           // references from tasks and volumes
	touched bool
}

// NewSet returns an empty set for a node.
func NewSet(node string) *Set { return &Set{node: node} }

// Complete returns messages that replace all of the worker's assignments: one COMPLETE message, followed
// by INCREMENTAL messages if the set is too large for one.
//
// Started tasks and volumes always go in the first message. Their dependencies follow, then terminal
// tasks, then unstarted tasks, each preceded by its dependencies.
func (s *Set) Complete(snapshot *store.Snapshot) []*api.AssignmentsMessage {
	return s.Resume(snapshot, "")
}

// Resume is Complete for a worker that sent a digest (model.AssignmentDigest) of its assignments and task
// statuses. If the digest matches snapshot, Resume returns one empty INCREMENTAL message that applies to
// the digest. This is the usual case after a leader change.
func (s *Set) Resume(snapshot *store.Snapshot, holding string) []*api.AssignmentsMessage {
	*s = Set{AwaitsLogin: s.AwaitsLogin, AwaitsFolders: s.AwaitsFolders, node: s.node, version: s.version + 1, provided: s.provided}
	s.load(snapshot)
	maps.DeleteFunc(s.provided, func(id string, _ *api.Secret) bool { return s.deps[dependency{store.KindSecret, id}] == nil })
	if holding != "" && s.digest(snapshot) == holding {
		s.markAllSent(snapshot)
		s.sequence = 1
		return []*api.AssignmentsMessage{{Type: api.AssignmentsMessage_INCREMENTAL, AppliesTo: holding, ResultsIn: "1"}}
	}
	return s.completeMessages(snapshot)
}

// digest returns the expected model.AssignmentDigest, or "" if a match would not prove that the worker is in sync.
func (s *Set) digest(snapshot *store.Snapshot) string {
	if len(s.provided) > 0 { // the driver may have returned different values earlier
		return ""
	}
	var hasher model.AssignmentHasher
	sum, settled := s.volumesDigest(&hasher)
	if !settled {
		return ""
	}
	for _, a := range s.tasks {
		sum = sum.Plus(hasher.Task(a.task, a.task.GetStatus()))
	}
	for n := range s.deps {
		switch object := s.find(snapshot, n).(type) {
		case *api.Secret:
			sum = sum.Plus(hasher.Object(n.id, object.GetMeta()))
		case *api.Config:
			sum = sum.Plus(hasher.Object(n.id, object.GetMeta()))
		}
	}
	return sum.String()
}

// markAllSent records that the worker has the whole set.
func (s *Set) markAllSent(snapshot *store.Snapshot) {
	for _, a := range s.tasks {
		a.sent, a.changed = true, false
	}
	for n, h := range s.deps {
		h.sent, h.touched = s.find(snapshot, n), false
	}
	for _, v := range s.volumes {
		v.sent, v.changed = v.assignment, false
	}
	s.changedTasks, s.touchedDeps, s.changedVolumes = nil, nil, nil
}

// completeMessages returns the result of Complete for a freshly loaded set.
func (s *Set) completeMessages(snapshot *store.Snapshot) []*api.AssignmentsMessage {
	var starting, running, ended, waiting []*api.Task
	for _, id := range s.changedTasks {
		a := s.tasks[id]
		a.sent, a.changed = true, false
		switch state := a.task.GetStatus().GetState(); {
		case model.Terminal(state):
			ended = append(ended, a.task)
		case state == api.TaskState_RUNNING:
			running = append(running, a.task)
		case state > api.TaskState_ASSIGNED:
			starting = append(starting, a.task)
		default:
			waiting = append(waiting, a.task)
		}
	}
	changes := make([]*api.AssignmentChange, 0, len(s.tasks)+len(s.deps))
	addTasks := func(tasks ...*api.Task) {
		for _, task := range tasks {
			changes = append(changes, updateTask(task))
		}
	}
	addDep := func(n dependency) {
		h := s.deps[n]
		if h == nil || !h.touched {
			return
		}
		h.touched = false
		if h.sent = s.find(snapshot, n); h.sent != nil {
			changes = append(changes, n.update(h.sent))
		}
	}
	addDeps := func(tasks ...*api.Task) {
		for _, task := range tasks {
			s.eachDependency(task, addDep)
		}
	}
	addTasks(starting...)
	addTasks(running...)
	volumes, removals := s.volumeChanges()
	changes = append(append(changes, volumes...), removals...)
	unsplit := len(changes)
	for _, id := range slices.Sorted(maps.Keys(s.volumes)) {
		s.volumes[id].secretsOf(addDep)
	}
	addDeps(starting...)
	addDeps(running...)
	addTasks(ended...)
	for _, task := range waiting {
		addDeps(task)
		addTasks(task)
	}
	s.changedTasks, s.touchedDeps = nil, nil
	return s.messages(api.AssignmentsMessage_COMPLETE, changes, unsplit)
}

// Apply updates the set from commits and returns the messages to send. Changes rejected by [AffectsAssignments]
// may be omitted. Secrets and configs are read from snapshot, which must include the last commit.
func (s *Set) Apply(snapshot *store.Snapshot, commits []store.Commit) []*api.AssignmentsMessage {
	for _, commit := range commits {
		for _, change := range commit.Changes {
			switch change.Kind {
			case store.KindTask:
				task, _ := change.New.(*api.Task)
				s.put(snapshot, change.ID(), task)
			case store.KindSecret, store.KindConfig:
				s.touch(dependency{change.Kind, change.ID()})
			case store.KindVolume:
				volume, _ := change.New.(*api.Volume)
				s.putVolume(change.ID(), volume)
			}
		}
	}
	return s.diff(snapshot)
}

// Sync updates the set from snapshot and returns the messages to send. Use it after missing commits.
func (s *Set) Sync(snapshot *store.Snapshot) []*api.AssignmentsMessage {
	s.load(snapshot)
	return s.Resolve(snapshot)
}

// Resolve reloads the set's secrets and configs from snapshot and returns the messages to send.
func (s *Set) Resolve(snapshot *store.Snapshot) []*api.AssignmentsMessage {
	for n := range s.deps {
		s.touch(n)
	}
	return s.diff(snapshot)
}

// Tasks returns the tasks in the set, in unspecified order.
func (s *Set) Tasks() []*api.Task {
	tasks := make([]*api.Task, 0, len(s.tasks))
	for _, a := range s.tasks {
		tasks = append(tasks, a.task)
	}
	return tasks
}

// Needs returns the keys of the set's secrets and configs, and a version that changes when they do.
func (s *Set) Needs() (keys []store.Key, version uint64) {
	for n := range s.deps {
		keys = append(keys, store.ObjectKey(n.kind, n.id))
	}
	return keys, s.version
}

// NeedsVersion returns the same version as Needs.
func (s *Set) NeedsVersion() uint64 { return s.version }

// load replaces the set's tasks and volumes with those in snapshot.
func (s *Set) load(snapshot *store.Snapshot) {
	s.loadVolumes(snapshot)
	s.syncs++
	clear(s.lacking)
	clear(s.blocked)
	for task := range snapshot.TasksOn(s.node) {
		s.put(snapshot, task.GetId(), task)
		if a := s.tasks[task.GetId()]; a != nil {
			a.seen = s.syncs
		}
	}
	for id, a := range s.tasks {
		if a.seen != s.syncs {
			s.put(snapshot, id, nil)
		}
	}
}

// put stores a task, or removes it if task is nil. A task that the worker does not have yet is withheld
// while it awaits secrets, a login or its folders.
func (s *Set) put(snapshot *store.Snapshot, id string, task *api.Task) {
	a := s.tasks[id]
	task = asSent(task)
	state := task.GetStatus().GetState()
	belongs := task.GetNodeId() == s.node && state >= api.TaskState_ASSIGNED && enginesafe.TaskProblem(task) == ""
	delete(s.lacking, id)
	delete(s.blocked, id)
	awaitsFolders := belongs && s.blockForFolders(snapshot, task)
	if belongs && (s.awaitsSecrets(snapshot, task) || s.awaitsLogin(snapshot, task)) {
		if s.lacking == nil {
			s.lacking = make(map[string]*api.Task)
		}
		s.lacking[id] = task
		belongs = a != nil || state > api.TaskState_ASSIGNED
	}
	if awaitsFolders {
		task = onlyPrepared(task)
		belongs = a != nil || state > api.TaskState_ASSIGNED
	}
	switch {
	case task == nil || !belongs:
		if a == nil {
			return
		}
		s.release(a)
		delete(s.tasks, id)
		if a.sent {
			s.removedTasks = append(s.removedTasks, id)
		}
		return
	case a == nil:
		if s.tasks == nil {
			s.tasks = make(map[string]*assigned)
		}
		a = &assigned{}
		s.tasks[id] = a
	}
	if !a.changed && (a.task == nil || !sameAssignment(a.task, task)) {
		a.changed = true
		s.changedTasks = append(s.changedTasks, id)
	}
	live := !model.Terminal(state)
	if a.retained && (!live || a.task.GetSpec() != task.GetSpec()) {
		s.release(a)
	}
	a.task = task
	if live && !a.retained {
		s.retain(a)
	}
}

func (s *Set) retain(a *assigned) {
	a.retained = true
	s.eachDependency(a.task, s.ref)
}

// ref adds a reference to n.
func (s *Set) ref(n dependency) {
	h := s.deps[n]
	if h == nil {
		if s.deps == nil {
			s.deps = make(map[dependency]*dependencyState)
		}
		h = &dependencyState{}
		s.deps[n] = h
		s.version++
	}
	h.refs++
	s.touch(n)
}

// unref drops a reference to n.
func (s *Set) unref(n dependency) {
	s.deps[n].refs--
	s.touch(n)
}

func (s *Set) release(a *assigned) {
	if !a.retained {
		return
	}
	a.retained = false
	s.eachDependency(a.task, s.unref)
}

// touch marks n for the next diff.
func (s *Set) touch(n dependency) {
	if h := s.deps[n]; h != nil && !h.touched {
		h.touched = true
		s.touchedDeps = append(s.touchedDeps, n)
	}
}

// diff returns the pending changes as messages. Dependencies are added before their tasks and removed
// after them.
func (s *Set) diff(snapshot *store.Snapshot) []*api.AssignmentsMessage {
	if len(s.changedTasks)+len(s.removedTasks)+len(s.touchedDeps)+len(s.changedVolumes) == 0 {
		return nil
	}
	var changes, removals []*api.AssignmentChange
	for _, n := range s.touchedDeps {
		h := s.deps[n]
		h.touched = false
		var object proto.Message
		if h.refs > 0 {
			object = s.find(snapshot, n)
		} else {
			delete(s.deps, n)
			if n.kind == store.KindSecret {
				delete(s.provided, n.id)
			}
			s.version++
		}
		switch {
		case object != nil && (h.sent == nil || !samePayload(h.sent, object)):
			changes = append(changes, n.update(object))
		case object == nil && h.sent != nil:
			removals = append(removals, n.remove())
		}
		h.sent = object
	}
	volumes, volumeRemovals := s.volumeChanges()
	changes = append(changes, volumes...)
	for _, id := range s.changedTasks {
		if a := s.tasks[id]; a != nil && a.changed {
			a.sent, a.changed = true, false
			changes = append(changes, updateTask(a.task))
		}
	}
	for _, id := range s.removedTasks {
		if s.tasks[id] == nil {
			changes = append(changes, removeTask(id))
		}
	}
	s.changedTasks, s.removedTasks, s.touchedDeps = s.changedTasks[:0], s.removedTasks[:0], s.touchedDeps[:0]
	return s.messages(api.AssignmentsMessage_INCREMENTAL, append(append(changes, volumeRemovals...), removals...), 0)
}
