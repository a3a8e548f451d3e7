package logbroker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"skep/api"
	"skep/store"
)

// TestTracker runs testdata/tracker. Each case is one scenario:
//
//	swarm                      the initial nodes and tasks, one per line
//	read [follow] [service=ID] [nodes=ID] [tasks=(ID,…)]
//	task ID NODE STATE         creates or updates a task; NODE is - for none
//	remove TASK                deletes a task
//	sends|all|breaks TASK      a feed publishes, finishes or fails
//	revoke TASK                the broker closes a feed
//	wait SECONDS [away=NODE]   time passes; a node that is away has no session
//
// With "read full", no node has room for a feed that follows. The output lists the feeds that are opened
// and closed, the notices, and how the stream ends.
func TestTracker(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/tracker", func(t *testing.T, path string) {
		t.Parallel()
		var s scenario
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			t.Helper()
			return s.play(t, d)
		})
	})
}

type scenario struct {
	store   *store.Store
	tracker *tracker
	now     time.Time
	full    bool
	actions []string
}

func (s *scenario) play(t *testing.T, d *datadriven.TestData) string {
	t.Helper()
	word := func(i int) string { return d.CmdArgs[i].Key }
	switch d.Cmd {
	case "swarm":
		s.store, s.now = store.NewLocal(store.Config{Freeze: true}), time.Unix(1000, 0)
		for line := range strings.Lines(d.Input) {
			switch words := strings.Fields(line); words[0] {
			case "node":
				s.put(t, &api.Node{Id: words[1], Status: &api.NodeStatus{State: api.NodeStatus_State(api.NodeStatus_State_value[words[2]])}})
			case "task":
				s.put(t, taskOf(words[1], words[2], words[3]))
			}
		}
		return ""
	case "read":
		s.full = d.HasArg("full")
		selector := &api.LogSelector{}
		for _, arg := range d.CmdArgs {
			switch arg.Key {
			case "service":
				selector.ServiceIds = arg.Vals
			case "nodes":
				selector.NodeIds = arg.Vals
			case "tasks":
				selector.TaskIds = arg.Vals
			}
		}
		var err error
		if s.tracker, err = newTracker(s.now, s.store.Read(), selector, d.HasArg("follow")); err != nil {
			return err.Error() + "\n"
		}
	case "task":
		s.put(t, taskOf(word(0), word(1), word(2)))
		s.tracker.sync(s.now, s.store.Read())
	case "remove":
		task, _ := s.store.Read().Tasks.Get(word(0))
		if err := s.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(task) }); err != nil {
			t.Fatal(err)
		}
		s.tracker.sync(s.now, s.store.Read())
	case "revoke":
		s.tracker.revoked(word(0))
	case "sends":
		s.tracker.received(s.now, word(0))
	case "all":
		s.tracker.closed(s.now, word(0))
	case "breaks":
		s.tracker.failed(s.now, word(0))
	case "wait":
		var seconds int
		if _, err := fmt.Sscan(word(0), &seconds); err != nil {
			d.Fatalf(t, "%v", err)
		}
		s.now = s.now.Add(time.Duration(seconds) * time.Second)
		s.tracker.tick(s.now, func(node string) bool { return !d.HasArg("away") || d.CmdArgs[1].Vals[0] != node })
	default:
		d.Fatalf(t, "no such command")
	}
	return s.output()
}

func (s *scenario) put(t *testing.T, o store.Object) {
	t.Helper()
	err := s.store.Update(t.Context(), func(tx *store.Tx) error {
		if task, ok := o.(*api.Task); ok {
			if old, ok := tx.Tasks.Get(task.Id); ok {
				task.Meta = old.Meta
				return tx.Update(task)
			}
		}
		return tx.Create(o)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// taskOf is a task of the service web, whose ID begins with its slot. The log driver of "1mute" is none.
func taskOf(id, node, state string) *api.Task {
	t := &api.Task{
		Id: id, ServiceId: "web", ServiceAnnotations: &api.Annotations{Name: "web"}, Slot: uint64(id[0] - '0'),
		Status: &api.TaskStatus{State: api.TaskState(api.TaskState_value[state])},
	}
	if node != "-" {
		t.NodeId = node
	}
	if strings.HasSuffix(id, "mute") {
		t.Spec, t.LogDriver = &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{}}}, &api.Driver{Name: "none"}
	}
	if state == "REJECTED" {
		t.Status.Err = "no such program"
	}
	return t
}

// start implements feeds.
func (s *scenario) start(r *reading, follow bool) bool {
	if follow && s.full {
		return false
	}
	verb := "read"
	if follow {
		verb = "follow"
	}
	s.actions = append(s.actions, fmt.Sprintf("%s %s on %s\n", verb, r.task.GetId(), r.node.id))
	return true
}

// stop implements feeds.
func (s *scenario) stop(r *reading) {
	if r.feed != noFeed {
		s.actions = append(s.actions, fmt.Sprintf("close %s\n", r.task.GetId()))
	}
}

func (s *scenario) output() string {
	s.actions = nil
	s.tracker.schedule(s.now, s)
	for _, notice := range s.tracker.takeNotices() {
		s.actions = append(s.actions, string(notice.GetData()))
	}
	if s.tracker.done() {
		s.actions = append(s.actions, strings.TrimSpace("end "+s.tracker.incomplete()))
	}
	return strings.Join(s.actions, "")
}
