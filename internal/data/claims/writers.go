package claims

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// A container may write to a volume while the status of its task says so, or while its node reports it. Either is
// enough: a report can be older than the container, and a container can outlast its task. The scheduler asks for a new
// report before it assigns a task with local data and after such a task has ended, so an old report delays nothing.

// TaskWriter is the container of a task that may write to some local data.
type TaskWriter struct {
	TaskID string
	// Container is the name by which the engine knows it.
	Container string
	// Data is the name of the volume, or the path of the bind mount.
	Data string
	Node *api.Node
	// Stopping means that the swarm has the task, and its engine has yet to report that it ended.
	Stopping bool
}

// String says that w is in the way.
func (w *TaskWriter) String() string {
	return fmt.Sprintf("%s on node %s is still used by the container of task %s",
		DataName(w.Data), state.NodeName(w.Node), w.TaskID)
}

// EarlierWriter returns a container that can write to the data of t and must stop before t starts on n, or nil. For
// example, the old container of a database is still flushing its files when the new task is ready.
//
// t waits for a stopping task of its own slot, a replica of its service that was scaled away, a task of a removed
// service, and a task that the swarm no longer has. It does not wait for other services or replicas, which share the
// data on purpose.
func (x *Index) EarlierWriter(s *store.Snapshot, n *api.Node, t *api.Task) *TaskWriter {
	if model.NodeLost(n) || !MayHaveLocalData(t.GetSpec()) {
		return nil
	}
	for _, m := range guarded(s, t) {
		for _, w := range writersByStatus(s, n, m) {
			if o, _ := s.Tasks.Get(w.TaskID); mustStopBefore(s, o, t) {
				w.Stopping = true
				return w
			}
		}
	}
	for _, m := range guarded(s, t) {
		for _, w := range x.writersByReport(n, m) {
			if o, known := s.Tasks.Get(w.TaskID); !known || mustStopBefore(s, o, t) {
				return w
			}
		}
	}
	return nil
}

// MayWaitForWriter reports whether t can have to wait for an earlier writer.
func MayWaitForWriter(s *store.Snapshot, t *api.Task) bool { return len(guarded(s, t)) > 0 }

// guarded returns the data of t that must have one writer. A global task has no claims, but its volumes are data too.
func guarded(s *store.Snapshot, t *api.Task) []Mount {
	svc, _ := s.Services.Get(t.GetServiceId())
	if !model.IsGlobal(svc.GetSpec()) {
		return Claimable(svc, t) // a provisional volume may get its first data while its task stops
	}
	var mounts []Mount
	for _, mount := range t.GetSpec().GetContainer().GetMounts() {
		if m, lasting := expand(mount.GetSource(), svc, t); lasting && IsLocalVolume(mount) && !mount.GetReadonly() {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// EarlierWriterAnywhere is [Index.EarlierWriter] for a task that may go to any node. It looks on the nodes on which
// other tasks of the slot have yet to end, and on all paired ones.
func (x *Index) EarlierWriterAnywhere(s *store.Snapshot, t *api.Task) *TaskWriter {
	for _, o := range slices.SortedFunc(s.TasksInSlot(t.GetServiceId(), t.GetSlot()), model.ByCreation) {
		if !occupiesNode(o) {
			continue
		}
		n, _ := s.Nodes.Get(o.GetNodeId())
		if w := x.EarlierWriter(s, n, t); w != nil {
			return w
		}
	}
	for _, m := range Paired(s) {
		if w := x.EarlierWriter(s, m.Engine, t); w != nil {
			return w
		}
	}
	return nil
}

// stopMargin is the time that an engine needs, beyond the grace period, to learn that it must stop a container and to kill it.
const stopMargin = 5 * time.Second

// UnknownWriter returns a home of t to which an unknown container may still write, and until when. The time is zero if
// there is none. A restored swarm lacks the tasks that started after its state was saved. An engine begins to stop those
// tasks when it reconnects, so the deadline is the node's last update, which a reconnect causes, plus the grace period
// and stopMargin.
func (x *Index) UnknownWriter(s *store.Snapshot, t *api.Task) (_ Home, until time.Time) {
	if !MayHaveLocalData(t.GetSpec()) {
		return Home{}, time.Time{}
	}
	grace := model.DefaultStopGrace
	if period := t.GetSpec().GetContainer().GetStopGracePeriod(); period != nil {
		grace = period.AsDuration()
	}
	for _, h := range x.Homes(s, t) {
		if FromBackup(h.Claim) && !model.NodeLost(h.Node) && !x.Reports(h.Node) {
			return h, h.Node.GetMeta().GetUpdatedAt().AsTime().Add(grace + stopMargin)
		}
	}
	return Home{}, time.Time{}
}

// mustStopBefore reports whether the task o must stop before t starts, if both write to the same data. That is true for a task
// of any removed service, and for a stopping task of the service of t that has the same slot or was scaled away. It is
// false for the old task of a start-first update, which is still wanted.
func mustStopBefore(s *store.Snapshot, o, t *api.Task) bool {
	if _, exists := s.Services.Get(o.GetServiceId()); !exists {
		return true
	}
	if o.GetServiceId() != t.GetServiceId() || !stopping(o) {
		return false
	}
	scaledAway := o.GetDesiredState() == api.TaskState_REMOVE // its replica may return under another number
	return o.GetSlot() == t.GetSlot() || scaledAway
}

// writersByStatus returns the tasks on n that can write to m and have not ended, oldest first.
func writersByStatus(s *store.Snapshot, n *api.Node, m Mount) []*TaskWriter {
	var tasks []*api.Task
	for t := range s.TasksOn(n.GetId()) {
		if occupiesNode(t) && slices.Contains(writtenSources(s, t), m.Source) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, model.ByCreation)
	var writers []*TaskWriter
	for _, t := range tasks {
		writers = append(writers, &TaskWriter{TaskID: t.GetId(), Container: model.TaskName(t), Data: m.NameOn(n), Node: n})
	}
	return writers
}

// writersByReport returns the containers that n reports as able to write to m. It returns none if n does not report.
func (x *Index) writersByReport(n *api.Node, m Mount) []*TaskWriter {
	stored := x.Inventory(n.GetId())
	simulated := stored.GetAnswered() > stored.GetRequested() // no later report arrives; see AssumeAnswers
	if !x.Reports(n) || simulated {
		return nil
	}
	name := m.NameOn(n)
	var writers []*TaskWriter
	described := map[string]bool{}
	for _, c := range stored.Report.Containers {
		described[c.TaskId] = true
		if slices.ContainsFunc(c.Mounts, func(w *skep.WritableMount) bool { return w.Source == name }) {
			writers = append(writers, &TaskWriter{TaskID: c.TaskId, Container: c.Name, Data: name, Node: n})
		}
	}
	if stored.Report.ContainersComplete {
		return writers
	}
	// The report's list of containers is incomplete, so every other task that mounts the volume counts as a writer.
	for _, id := range x.Volume(n.GetId(), name).GetTaskIds() {
		if !described[id] {
			described[id] = true
			writers = append(writers, &TaskWriter{TaskID: id, Container: "$(docker ps -qf name=" + id + ")", Data: name, Node: n})
		}
	}
	return writers
}

// writtenSources returns the sources of the volumes and bind mounts to which the spec of t lets it write.
func writtenSources(s *store.Snapshot, t *api.Task) []string {
	svc, _ := s.Services.Get(t.GetServiceId())
	var sources []string
	for _, mount := range t.GetSpec().GetContainer().GetMounts() {
		if kind := KindOf(svc, mount); !mount.GetReadonly() && (kind == LocalVolume || kind == Folder || IsProvisional(mount)) {
			m, _ := expand(mount.GetSource(), svc, t)
			sources = append(sources, m.Source)
		}
	}
	return sources
}

// DoubleWriters returns the sets of containers that belong to one slot of svc and can write to the same data on one node.
// The report of a node decides, or the statuses of its tasks if it has none.
func (x *Index) DoubleWriters(s *store.Snapshot, svc *api.Service) [][]*TaskWriter {
	var sets [][]*TaskWriter
	for _, t := range slices.SortedFunc(s.TasksOf(svc.GetId()), model.ByCreation) {
		n, _ := s.Nodes.Get(t.GetNodeId())
		if !started(t) || stopping(t) || model.NodeLost(n) {
			continue
		}
		for _, m := range guarded(s, t) {
			if writers := x.writersOfSlot(s, n, t, m); len(writers) > 1 {
				sets = append(sets, writers)
				break
			}
		}
	}
	return sets
}

// started reports whether the status of t says that its container runs.
func started(t *api.Task) bool { return occupiesNode(t) && !unstarted(t) }

// writersOfSlot returns the running containers on n that can write to m and belong to the slot of t, with that of t last.
// A slot is known by its name, which outlasts its tasks and its service.
func (x *Index) writersOfSlot(s *store.Snapshot, n *api.Node, t *api.Task, m Mount) []*TaskWriter {
	candidates := x.writersByReport(n, m)
	if !x.Reports(n) {
		candidates = slices.DeleteFunc(writersByStatus(s, n, m), func(w *TaskWriter) bool {
			o, _ := s.Tasks.Get(w.TaskID)
			return !started(o)
		})
	}
	slot := strings.TrimSuffix(model.TaskName(t), t.GetId())
	var others, own []*TaskWriter
	for _, w := range candidates {
		name := w.Container
		if o, known := s.Tasks.Get(w.TaskID); known {
			name = model.TaskName(o)
		}
		switch {
		case w.TaskID == t.GetId():
			own = append(own, w)
		case name == slot+w.TaskID:
			others = append(others, w)
		}
	}
	if len(own) == 0 {
		return nil
	}
	return append(others, own...)
}

// WritesClaimed reports whether t can write to data that a claim places on n.
func (x *Index) WritesClaimed(s *store.Snapshot, n *api.Node, t *api.Task) bool {
	return slices.ContainsFunc(writtenSources(s, t), func(source string) bool { return x.ClaimedOn(s, source, n) })
}
