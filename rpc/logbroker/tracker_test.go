package logbroker

import (
	"fmt"
	"maps"
	"slices"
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
//	sends|all|breaks NODE      a node publishes, finishes or disconnects
//	wait SECONDS [away=NODE]   time passes; a node that is away has no session
//
// The output lists the messages to each recipient and how the stream ends.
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
		task := taskOf(word(0), word(1), word(2))
		s.put(t, task)
		s.tracker.change(s.now, s.store.Read(), store.Change{Kind: store.KindTask, New: task})
	case "sends":
		s.tracker.received(s.now, word(0))
	case "all":
		s.tracker.closed(word(0))
	case "breaks":
		s.tracker.lost(word(0))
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

func (s *scenario) output() string {
	var out strings.Builder
	slices.Sort(s.tracker.changed)
	for _, id := range s.tracker.changed {
		switch nodeProgress := s.tracker.nodes[id]; {
		case nodeProgress.finished:
			fmt.Fprintf(&out, "%s is over\n", id)
		case s.tracker.follow:
			fmt.Fprintf(&out, "%s is asked for all that is selected\n", id)
		default:
			slices.Sort(nodeProgress.tasks)
			fmt.Fprintf(&out, "%s is asked for %s\n", id, strings.Join(nodeProgress.tasks, " "))
		}
	}
	s.tracker.changed = nil
	if s.tracker.done() {
		return out.String() + strings.TrimSpace("end "+s.tracker.incomplete()) + "\n"
	}
	var unfinished []string
	for _, id := range slices.Sorted(maps.Keys(s.tracker.nodes)) {
		if !s.tracker.nodes[id].finished {
			unfinished = append(unfinished, id)
		}
	}
	fmt.Fprintf(&out, "waits for %s\n", strings.Join(append(unfinished, slices.Sorted(maps.Keys(s.tracker.writing))...), " "))
	return out.String()
}

// After an event overflow the tracker resyncs, and detects tasks that stopped in the meantime.
func TestFollowResyncsAfterOverflow(t *testing.T) {
	t.Parallel()
	s := scenario{store: store.NewLocal(store.Config{Freeze: true}), now: time.Unix(1000, 0)}
	for _, id := range []string{"1ends", "2goes", "3stays"} {
		s.put(t, taskOf(id, "-", "PENDING"))
	}
	selector := &api.LogSelector{TaskIds: []string{"1ends", "2goes", "3stays"}}
	snapshot, changes := s.store.Subscribe(1, store.KindKey(store.KindTask))
	defer changes.Close()
	r := &subscriber{Broker: New(Config{Store: s.store}), selector: selector}
	var err error
	if r.tracker, err = newTracker(s.now, snapshot, selector, true); err != nil {
		t.Fatal(err)
	}
	s.put(t, taskOf("1ends", "-", "REJECTED"))
	if err := s.store.Update(t.Context(), func(tx *store.Tx) error {
		task, _ := tx.Tasks.Get("2goes")
		return tx.Delete(task)
	}); err != nil {
		t.Fatal(err)
	}
	r.follow(changes)
	if got := slices.Collect(maps.Keys(r.tracker.writing)); !slices.Equal(got, []string{"3stays"}) {
		t.Errorf("the end of %q is waited for, want that of 3stays", got)
	}
}
