package logbroker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/observe/logstream"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	// silenceTimeout is how long to wait for a node that has not finished publishing.
	silenceTimeout = 10 * time.Second
	// drainTimeout is how long to wait for more output after the followed tasks have stopped.
	// Docker Engines never close a followed stream.
	drainTimeout = 2 * time.Second
	// maxReasons limits the reasons listed for an incomplete stream.
	maxReasons = 20
)

// tracker records which nodes a subscription involves, which have finished, and which
// output is missing. It does no I/O.
type tracker struct {
	follow bool
	// endless is true when following services or nodes, which may gain tasks at any time.
	endless bool
	nodes   map[string]*nodeProgress
	// changed lists the nodes added or finished since the last syncFeeds.
	changed []string
	// writing maps each followed task that has not stopped to its node, or "" if unassigned.
	writing map[string]string
	// unfinished is the number of nodes that are still publishing.
	unfinished int
	missing    []string
	// An endless subscription has no final error, so it reports missing output in notices.
	notices []*api.LogMessage
	noticed map[string]bool // by text, to report each problem once
}

// nodeProgress is the state of one node in a subscription.
type nodeProgress struct {
	task       *api.Task // any selected task on the node, as the context of notices
	name       string
	tasks      []string // the tasks to read; unused with follow
	lastActive time.Time
	published  bool
	finished   bool
}

// newTracker resolves a selector to tasks and nodes.
func newTracker(now time.Time, s *store.Snapshot, selector *api.LogSelector, follow bool) (*tracker, error) {
	t := &tracker{
		follow: follow, endless: follow && len(selector.GetServiceIds())+len(selector.GetNodeIds()) > 0,
		nodes: make(map[string]*nodeProgress), writing: make(map[string]string), noticed: make(map[string]bool),
	}
	seen := make(map[string]bool) // a task may be selected twice
	for _, id := range selector.GetTaskIds() {
		task, ok := s.Tasks.Get(id)
		if !ok {
			return nil, model.Errorf(model.NotFound, "task %s not found: the logs of removed tasks are deleted", id)
		}
		if !seen[id] {
			seen[id] = true
			t.add(now, s, task, true)
		}
	}
	for _, id := range selector.GetServiceIds() {
		_, known := s.Services.Get(id)
		for task := range s.TasksOf(id) {
			known = true
			if !seen[task.GetId()] {
				seen[task.GetId()] = true
				t.add(now, s, task, false)
			}
		}
		if !known {
			return nil, model.Errorf(model.NotFound, "service %s not found: the logs of removed services are deleted", id)
		}
	}
	for _, id := range selector.GetNodeIds() {
		if _, ok := s.Nodes.Get(id); !ok {
			return nil, model.Errorf(model.NotFound, "node %s not found", id)
		}
		if follow {
			t.involve(now, s, id)
			continue
		}
		for task := range s.TasksOn(id) {
			if !seen[task.GetId()] {
				seen[task.GetId()] = true
				t.add(now, s, task, false)
			}
		}
	}
	return t, nil
}

// add includes a task. If it was selected by ID and has not run, add records why.
func (t *tracker) add(now time.Time, s *store.Snapshot, task *api.Task, byID bool) {
	state := task.GetStatus().GetState()
	_, nodeExists := s.Nodes.Get(task.GetNodeId())
	switch {
	case state == api.TaskState_REJECTED:
		if byID {
			t.miss("task %s never ran: %s", shortName(task), cmp.Or(task.GetStatus().GetErr(), "its node refused it"))
		}
	case state < api.TaskState_STARTING && !t.follow:
		if byID {
			t.miss("task %s has not started yet", shortName(task))
		}
	case task.GetSpec().GetContainer() != nil && task.GetLogDriver().GetName() == "none":
		t.miss("task %s has no logs: its log driver is none", shortName(task))
		t.notice(now, task, fmt.Sprintf("task %s has no logs: its log driver is none", shortName(task)))
	case t.follow && !model.Terminal(state):
		if !t.endless {
			t.writing[task.GetId()] = task.GetNodeId()
		}
		if task.GetNodeId() != "" {
			t.involve(now, s, task.GetNodeId())
		}
	case !nodeExists:
		// The task was never assigned, or its node was removed. Like a task that has left the
		// history, it is no longer part of its service's logs.
		if byID {
			t.miss("task %s has no logs: it never ran or its node was removed", shortName(task))
		}
	default:
		if p := t.involve(now, s, task.GetNodeId()); p != nil && !t.follow {
			p.tasks = append(p.tasks, task.GetId())
		}
	}
	if p := t.nodes[task.GetNodeId()]; p != nil {
		p.task = task
	}
}

// involve adds a node and returns its state, or nil if it cannot provide logs.
func (t *tracker) involve(now time.Time, s *store.Snapshot, id string) *nodeProgress {
	if p := t.nodes[id]; p != nil {
		return p
	}
	node, ok := s.Nodes.Get(id)
	name := cmp.Or(node.GetDescription().GetHostname(), id)
	switch {
	case !ok:
		t.miss("node %s was removed", name)
		return nil
	case !t.follow && node.GetStatus().GetState() == api.NodeStatus_DOWN: // a follower waits for it to return
		t.miss("node %s is down", name)
		return nil
	}
	p := &nodeProgress{name: name, lastActive: now}
	t.nodes[id] = p
	t.changed = append(t.changed, id)
	t.unfinished++
	return p
}

// change handles an update to a followed task.
func (t *tracker) change(now time.Time, s *store.Snapshot, c store.Change) {
	task, _ := c.New.(*api.Task)
	state := task.GetStatus().GetState()
	if task == nil || model.Terminal(state) {
		delete(t.writing, c.ID())
	}
	if task != nil { // after a resync, a task may be first seen when it has already stopped
		t.add(now, s, task, !t.endless)
	}
}

// received records a message from a node.
func (t *tracker) received(now time.Time, id string) {
	if p := t.nodes[id]; p != nil {
		p.lastActive, p.published = now, true
	}
}

// closed marks a node as finished.
func (t *tracker) closed(id string) {
	if p := t.nodes[id]; p != nil && !p.finished && !t.endless {
		p.finished = true
		t.unfinished--
		t.changed = append(t.changed, id)
	}
}

// lost records that a node's stream failed. With follow, the node is expected to reconnect.
func (t *tracker) lost(id string) {
	if p := t.nodes[id]; p != nil && !p.finished && !t.follow {
		t.miss("node %s disconnected", p.name)
		t.closed(id)
	}
}

// tick times out silent nodes. listens reports whether a node is connected.
func (t *tracker) tick(now time.Time, listens func(id string) bool) {
	if t.endless {
		t.noticeDisconnected(now, listens)
		return
	}
	for _, node := range t.writing {
		if node == "" {
			return // the task may yet be assigned to any of the nodes
		}
		if p := t.nodes[node]; p != nil {
			p.lastActive = now // a running task need not log
		}
	}
	for id, p := range t.nodes {
		silence := now.Sub(p.lastActive)
		switch {
		case p.finished:
		case t.follow && p.published && silence >= drainTimeout && listens(id):
			t.closed(id)
		case silence < silenceTimeout:
		case !listens(id):
			t.miss("node %s has no session with the managers", p.name)
			t.closed(id)
		default:
			if !t.follow { // with follow, the tasks simply produced no output
				t.miss("node %s did not respond for %v", p.name, silenceTimeout)
			}
			t.closed(id)
		}
	}
}

// noticeDisconnected reports each node once per outage that lasts for silenceTimeout.
func (t *tracker) noticeDisconnected(now time.Time, listens func(id string) bool) {
	for id, p := range t.nodes {
		text := "node " + p.name + " is unreachable: its logs are missing until it reconnects"
		if listens(id) {
			p.lastActive = now
			delete(t.noticed, text)
		} else if now.Sub(p.lastActive) >= silenceTimeout {
			t.notice(now, cmp.Or(p.task, &api.Task{NodeId: id}), text)
		}
	}
}

func (t *tracker) notice(now time.Time, task *api.Task, text string) {
	if !t.endless || t.noticed[text] {
		return
	}
	t.noticed[text] = true
	source := &api.LogContext{ServiceId: task.GetServiceId(), NodeId: task.GetNodeId(), TaskId: task.GetId()}
	t.notices = append(t.notices, logstream.Notice(source, now, text))
}

func (t *tracker) takeNotices() []*api.LogMessage {
	notices := t.notices
	t.notices = nil
	return notices
}

// done reports whether there is nothing to wait for.
func (t *tracker) done() bool { return !t.endless && t.unfinished == 0 && len(t.writing) == 0 }

// miss records why output is missing. Endless subscriptions have no final error to put it
// in.
func (t *tracker) miss(format string, args ...any) {
	if t.endless {
		return
	}
	if what := fmt.Sprintf(format, args...); !slices.Contains(t.missing, what) {
		t.missing = append(t.missing, what)
	}
}

// incomplete returns the final error message, or "" if no output is missing.
func (t *tracker) incomplete() string {
	if len(t.missing) == 0 {
		return ""
	}
	slices.Sort(t.missing)
	reasons := t.missing
	if rest := len(reasons) - maxReasons; rest > 0 {
		reasons = append(reasons[:maxReasons:maxReasons], fmt.Sprintf("%d more", rest))
	}
	return state.IncompleteLogsMessage(strings.Join(reasons, "; "))
}

// shortName is the name of a task without its ID.
func shortName(task *api.Task) string {
	return strings.TrimSuffix(model.TaskName(task), "."+task.GetId())
}
