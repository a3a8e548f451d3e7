package logbroker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/service/logstream"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	// silenceTimeout is how long to wait for a node that has not finished publishing.
	silenceTimeout = 10 * time.Second
	// maxReasons limits the reasons listed for an incomplete stream.
	maxReasons = 20
)

// tracker records which tasks a subscription involves, decides when each is read, and records which
// output is missing. It does no I/O.
type tracker struct {
	selector *api.LogSelector
	follow   bool
	// endless is true when following services or nodes, which may gain tasks at any time.
	endless bool
	// tasks holds the selected tasks by ID, also those that have been read.
	tasks map[string]*reading
	// readings lists the unfinished ones, oldest first.
	readings []*reading
	nodes    map[string]*nodeProgress
	newNodes []*nodeProgress
	// dirty is true if schedule may have something to do.
	dirty   bool
	missing []string
	// An endless subscription has no final error, so it reports missing output in notices.
	notices []*api.LogMessage
	noticed map[string]bool // by text, to report each problem once
}

// nodeProgress is the state of one node in a subscription.
type nodeProgress struct {
	id, name string
	// lastAnswer is when the node last published to a feed that does not follow, or owed nothing.
	lastAnswer    time.Time
	lastConnected time.Time
	// stalled is true while newer tasks on other nodes do not wait for this node.
	stalled bool
}

// newTracker resolves a selector to tasks and nodes.
func newTracker(now time.Time, s *store.Snapshot, selector *api.LogSelector, follow bool) (*tracker, error) {
	if err := checkExists(s, selector); err != nil {
		return nil, err
	}
	t := &tracker{
		selector: selector, follow: follow, endless: follow && len(selector.GetServiceIds())+len(selector.GetNodeIds()) > 0,
		tasks: make(map[string]*reading), nodes: make(map[string]*nodeProgress), noticed: make(map[string]bool),
	}
	t.sync(now, s)
	for _, r := range t.readings {
		r.onlyNewOutput = r.task.GetStatus().GetState() < api.TaskState_STARTING
	}
	if follow {
		for _, id := range selector.GetNodeIds() {
			node, _ := s.Nodes.Get(id)
			t.involve(now, node)
		}
	}
	return t, nil
}

// skipEnded leaves out the tasks that have ended, for a subscriber that wants only new lines. A running task must not
// wait for them, because its lines count as new only once its feed has opened.
func (t *tracker) skipEnded() {
	for _, r := range t.readings {
		if r.ended() {
			r.finished = true
		}
	}
}

// checkExists returns an error if a selector names an unknown object.
func checkExists(s *store.Snapshot, selector *api.LogSelector) error {
	for _, id := range selector.GetTaskIds() {
		if _, ok := s.Tasks.Get(id); !ok {
			return model.Errorf(model.NotFound, "task %s not found: the logs of removed tasks are deleted", id)
		}
	}
	for _, id := range selector.GetServiceIds() {
		_, known := s.Services.Get(id)
		for range s.TasksOf(id) {
			known = true
			break
		}
		if !known {
			return model.Errorf(model.NotFound, "service %s not found: the logs of removed services are deleted", id)
		}
	}
	for _, id := range selector.GetNodeIds() {
		if _, ok := s.Nodes.Get(id); !ok {
			return model.Errorf(model.NotFound, "node %s not found", id)
		}
	}
	return nil
}

// sync brings the selected tasks up to date with s.
func (t *tracker) sync(now time.Time, s *store.Snapshot) {
	t.dirty = true
	count := len(t.readings)
	for _, id := range t.selector.GetTaskIds() {
		if task, ok := s.Tasks.Get(id); ok {
			t.update(now, s, task, true)
		}
	}
	for _, id := range t.selector.GetServiceIds() {
		for task := range s.TasksOf(id) {
			t.update(now, s, task, false)
		}
	}
	for _, id := range t.selector.GetNodeIds() {
		for task := range s.TasksOn(id) {
			t.update(now, s, task, false)
		}
	}
	if len(t.readings) > count {
		slices.SortFunc(t.readings, oldestFirst)
	}
	for id, r := range t.tasks {
		if _, ok := s.Tasks.Get(id); ok {
			continue
		}
		if !r.ended() {
			r.lastActive = now
		}
		r.removed = true
		if r.finished && r.feed == noFeed {
			delete(t.tasks, id)
		}
	}
}

// update records the state of a selected task. If it was selected by ID and has no logs, update records why.
func (t *tracker) update(now time.Time, s *store.Snapshot, task *api.Task, byID bool) {
	r := t.tasks[task.GetId()]
	if r == nil {
		r = &reading{onlyNewOutput: true}
		t.tasks[task.GetId()] = r
		t.readings = append(t.readings, r)
	}
	if hasEnded(task) && !r.ended() {
		r.lastActive = now // its last lines are still on their way
	}
	r.task = task
	if r.finished {
		return
	}
	skip := func(reason string) {
		r.finished = true
		if byID {
			t.miss("task %s %s", shortName(task), reason)
		}
	}
	state := task.GetStatus().GetState()
	node, nodeExists := s.Nodes.Get(task.GetNodeId())
	switch {
	case state == api.TaskState_REJECTED:
		skip("never ran: " + cmp.Or(task.GetStatus().GetErr(), "its node refused it"))
	case state < api.TaskState_STARTING && !t.follow:
		skip("has not started yet")
	case keepsNoLogs(task):
		r.finished = true
		if byID || !hasGainedLogs(s, task) {
			t.miss("task %s has no logs: its log driver is none", shortName(task))
			t.notice(now, task, fmt.Sprintf("task %s has no logs: its log driver is none", shortName(task)))
		}
	case !nodeExists && t.isBounded(r):
		// Like a task that has left the history, it is no longer part of its service's logs.
		skip("has no logs: it never ran or its node was removed")
	case !nodeExists:
		// A follower waits until the task is assigned, or has ended.
	case !t.follow && node.GetStatus().GetState() == api.NodeStatus_DOWN: // a follower waits for it to return
		r.finished = true
		t.miss("node %s is down", nameOf(node))
	default:
		r.node = t.involve(now, node)
	}
}

func keepsNoLogs(task *api.Task) bool {
	return task.GetSpec().GetContainer() != nil && task.GetLogDriver().GetName() == "none"
}

// hasGainedLogs reports whether a task without logs has been replaced with one that has them.
func hasGainedLogs(s *store.Snapshot, task *api.Task) bool {
	if !hasEnded(task) {
		return false
	}
	for other := range s.TasksOf(task.GetServiceId()) {
		if !keepsNoLogs(other) {
			return true
		}
	}
	return false
}

func nameOf(node *api.Node) string { return cmp.Or(node.GetDescription().GetHostname(), node.GetId()) }

// involve adds a node and returns its state.
func (t *tracker) involve(now time.Time, node *api.Node) *nodeProgress {
	if p := t.nodes[node.GetId()]; p != nil {
		return p
	}
	p := &nodeProgress{id: node.GetId(), name: nameOf(node), lastAnswer: now, lastConnected: now}
	p.stalled = node.GetStatus().GetState() == api.NodeStatus_DOWN
	t.nodes[p.id] = p
	t.newNodes = append(t.newNodes, p)
	return p
}

func (t *tracker) takeNewNodes() []*nodeProgress {
	nodes := t.newNodes
	t.newNodes = nil
	return nodes
}

// tick handles timeouts. listens reports whether a node is connected.
func (t *tracker) tick(now time.Time, listens func(id string) bool) {
	t.dirty = true
	onNode := make(map[*nodeProgress][]*reading)
	for _, r := range t.readings {
		r.expire(now)
		if !r.finished {
			onNode[r.node] = append(onNode[r.node], r)
		}
	}
	for id, p := range t.nodes {
		connected := listens(id)
		if !slices.ContainsFunc(onNode[p], (*reading).awaitsAnswer) {
			p.lastAnswer = now
		}
		silent := now.Sub(p.lastAnswer) >= silenceTimeout
		if t.endless {
			t.noticeDisconnected(now, p, onNode[p], connected)
		} else if silent {
			t.giveUp(p, onNode[p], connected)
		}
		p.stalled = silent || p.stalled && !connected
	}
}

// giveUp stops waiting for a silent node. A follower still waits for its running tasks.
func (t *tracker) giveUp(p *nodeProgress, readings []*reading, connected bool) {
	for _, r := range readings {
		if !t.isBounded(r) {
			continue
		}
		r.finished = true
		if connected {
			t.miss("node %s did not respond for %v", p.name, silenceTimeout)
		} else {
			t.miss("node %s has no session with the managers", p.name)
		}
	}
}

// noticeDisconnected reports a node once per outage that lasts for silenceTimeout.
func (t *tracker) noticeDisconnected(now time.Time, p *nodeProgress, readings []*reading, connected bool) {
	text := "node " + p.name + " is unreachable: its logs are missing until it reconnects"
	switch {
	case connected:
		p.lastConnected = now
		delete(t.noticed, text)
	case now.Sub(p.lastConnected) < silenceTimeout:
	case len(readings) > 0:
		t.notice(now, readings[len(readings)-1].task, text)
	case slices.Contains(t.selector.GetNodeIds(), p.id):
		t.notice(now, &api.Task{NodeId: p.id}, text)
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
func (t *tracker) done() bool { return !t.endless && len(t.readings) == 0 }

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
