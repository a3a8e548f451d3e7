package watchapi_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/manager/watchapi"
	"skep/model"
	"skep/store"
)

// eventReader is the server side of a stream whose client reads only when the test does.
type eventReader struct {
	grpc.ServerStreamingServer[skep.EventsResponse]
	t         *testing.T
	responses chan *skep.EventsResponse
	index     uint64
}

func (r *eventReader) Context() context.Context { return r.t.Context() }

func (r *eventReader) Send(response *skep.EventsResponse) error {
	select {
	case r.responses <- response:
		return nil
	case <-r.Context().Done():
		return r.Context().Err()
	}
}

func readEvents(t *testing.T, s *store.Store, request *skep.EventsRequest) *eventReader {
	r := &eventReader{t: t, responses: make(chan *skep.EventsResponse)}
	go func() { _ = watchapi.New(watchapi.Config{Store: s}).Events(time.Now).Stream(request, r) }()
	synctest.Wait()
	return r
}

// want reads until the stream is idle and compares the events.
func (r *eventReader) want(want ...string) {
	r.t.Helper()
	var got []string
	for idle := false; !idle; {
		synctest.Wait()
		select {
		case response := <-r.responses:
			r.index = response.GetIndex()
			for _, e := range response.GetEvents() {
				got = append(got, strings.Join(strings.Fields(fmt.Sprint(e.Type, " ", e.TaskId, " ", e.NodeName, " ", e.Previous, ">", e.State, " ", e.Cause)), " "))
			}
		default:
			idle = true
		}
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("got events %q, want %q", got, want)
	}
}

func commit(t *testing.T, s *store.Store, f func(*store.Tx) error) {
	t.Helper()
	if err := s.Update(t.Context(), f); err != nil {
		t.Fatal(err)
	}
}

func addTask(t *testing.T, s *store.Store, id string) {
	t.Helper()
	commit(t, s, func(tx *store.Tx) error {
		return tx.Create(&api.Task{Id: id, DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{}})
	})
}

func change[T store.Object](t *testing.T, s *store.Store, id string, edit func(T)) {
	t.Helper()
	old, _ := store.Get[T](s.Read(), id)
	o := proto.Clone(old).(T)
	edit(o)
	commit(t, s, func(tx *store.Tx) error { return tx.Update(o) })
}

func remove[T store.Object](t *testing.T, s *store.Store, id string) {
	t.Helper()
	o, _ := store.Get[T](s.Read(), id)
	commit(t, s, func(tx *store.Tx) error { return tx.Delete(o) })
}

func TestEventsReportTransitionsWithCauses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := store.NewLocal(store.Config{Freeze: true})
		addTask(t, s, "old")
		r := readEvents(t, s, &skep.EventsRequest{})
		commit(t, s, func(tx *store.Tx) error {
			return tx.Create(&api.Node{Id: "n", Spec: &api.NodeSpec{}, Description: &api.NodeDescription{Hostname: "one"}, Status: &api.NodeStatus{State: api.NodeStatus_READY}})
		})
		addTask(t, s, "t")
		change(t, s, "t", func(t *api.Task) { t.Status.State = api.TaskState_PENDING })
		change(t, s, "t", func(t *api.Task) { t.Status.Err = "no suitable node" })
		change(t, s, "t", func(t *api.Task) { t.NodeId, t.Status = "n", &api.TaskStatus{State: api.TaskState_RUNNING} })
		change(t, s, "t", func(t *api.Task) { t.Status.Message = "not a transition" })
		change(t, s, "n", func(n *api.Node) {
			n.Status, n.Spec.Availability = &api.NodeStatus{State: api.NodeStatus_DOWN, Message: "heartbeat failure"}, api.NodeSpec_DRAIN
		})
		change(t, s, "t", func(t *api.Task) {
			t.Annotations = &api.Annotations{Labels: map[string]string{state.DisconnectedLabel: "2000-01-01T00:00:00Z"}}
		})
		change(t, s, "t", func(t *api.Task) {
			t.DesiredState, t.Annotations = api.TaskState_SHUTDOWN, &api.Annotations{Labels: map[string]string{state.StoppedLabel: "drained"}}
		})
		change(t, s, "t", func(t *api.Task) { t.Status.State = api.TaskState_SHUTDOWN })
		r.want("NODE one >joined", "TASK t >new", "TASK t new>pending", "TASK t pending>pending no suitable node", "TASK t one pending>running",
			"NODE one ready>down heartbeat failure", "NODE one active>drain",
			"TASK t one running>disconnected "+model.DisconnectedText, "TASK t one disconnected>stopping drained", "TASK t one stopping>shutdown drained")

		remove[*api.Task](t, s, "t")
		remove[*api.Task](t, s, "old")
		remove[*api.Node](t, s, "n")
		r.want("TASK old new>removed", "NODE one down>removed")
	})
}

func TestEventsResumeOrReportGap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const behind = "GAP > the reader fell behind this manager's history, or the manager restarted"
		s := store.NewLocal(store.Config{Freeze: true, HistoryEntries: 3})
		addTask(t, s, "a")
		slow := readEvents(t, s, &skep.EventsRequest{})
		for _, id := range []string{"b", "c", "d", "e", "f"} {
			<-time.After(time.Minute)
			addTask(t, s, id)
		}
		slow.want(behind, "TASK d >new", "TASK e >new", "TASK f >new")

		readEvents(t, s, &skep.EventsRequest{After: slow.index - 3}).want("TASK d >new", "TASK e >new", "TASK f >new")
		readEvents(t, s, &skep.EventsRequest{After: slow.index - 4}).want(behind, "TASK d >new", "TASK e >new", "TASK f >new")
		readEvents(t, s, &skep.EventsRequest{After: slow.index + 1}).want("GAP > the swarm's state is older than the last event, as after a restore")

		ago := func(d time.Duration) *skep.EventsRequest {
			return &skep.EventsRequest{Since: timestamppb.New(time.Now().Add(-d))}
		}
		readEvents(t, s, ago(90*time.Second)).want("TASK e >new", "TASK f >new")
		readEvents(t, s, ago(time.Hour)).want("GAP > this manager's history does not reach further back", "TASK d >new", "TASK e >new", "TASK f >new")
	})
}

func TestEventsSpanPages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := store.NewLocal(store.Config{})
		addTask(t, s, "first")
		r := readEvents(t, s, &skep.EventsRequest{})
		var want []string
		for i := range 600 {
			addTask(t, s, fmt.Sprint(i))
			want = append(want, fmt.Sprintf("TASK %d >new", i))
		}
		r.want(want...)
	})
}
