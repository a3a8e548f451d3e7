package logbroker_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/store"
)

// engine publishes logs as a Docker Engine does: one line in each message, and without ever closing a
// subscription that follows.
type engine struct {
	mu         sync.Mutex
	logs       map[string][]*api.LogMessage // by task
	open       map[string]context.CancelFunc
	mostAtOnce int
}

// engine runs one as node n1 until stop.
func (c *cluster) engine() (e *engine, stop func()) {
	e = &engine{logs: map[string][]*api.LogMessage{}, open: map[string]context.CancelFunc{}}
	conn := c.conn("n1")
	client := api.NewLogBrokerClient(conn)
	ctx, cancel := context.WithCancel(c.Context())
	subscriptions, err := client.ListenSubscriptions(ctx, &api.ListenSubscriptionsRequest{})
	if err != nil {
		c.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			s, err := subscriptions.Recv()
			if err != nil {
				return
			}
			e.mu.Lock()
			if s.GetClose() {
				e.open[s.GetId()]()
				delete(e.open, s.GetId())
			} else {
				wanted, end := context.WithCancel(ctx)
				e.open[s.GetId()] = end
				e.mostAtOnce = max(e.mostAtOnce, len(e.open))
				running.Go(func() { e.publish(wanted, client, s) })
			}
			e.mu.Unlock()
		}
	})
	return e, func() { cancel(); running.Wait(); conn.Close() }
}

func (e *engine) publish(ctx context.Context, client api.LogBrokerClient, s *api.SubscriptionMessage) {
	stream, err := client.PublishLogs(ctx)
	if err != nil {
		return
	}
	for sent := 0; ctx.Err() == nil; {
		e.mu.Lock()
		fresh := e.logs[s.GetSelector().GetTaskIds()[0]][sent:]
		e.mu.Unlock()
		sent += len(fresh)
		for _, m := range fresh {
			wanted := !m.GetTimestamp().AsTime().Before(s.GetOptions().GetSince().AsTime())
			if wanted && stream.Send(&api.PublishLogsMessage{SubscriptionId: s.GetId(), Messages: []*api.LogMessage{m}}) != nil {
				return
			}
		}
		if !s.GetOptions().GetFollow() {
			_ = stream.Send(&api.PublishLogsMessage{SubscriptionId: s.GetId(), Close: true})
			_, _ = stream.CloseAndRecv()
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// write adds lines to the log of a task, and returns them as a reader shows them.
func (e *engine) write(task string, count int) (lines []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for range count {
		text := fmt.Sprint(task, ".", len(e.logs[task]))
		e.logs[task] = append(e.logs[task], &api.LogMessage{Context: &api.LogContext{NodeId: "n1", TaskId: task}, Timestamp: timestamppb.Now(), Data: []byte(text)})
		lines = append(lines, text+"@n1")
	}
	return lines
}

func (e *engine) subscriptions() (open, mostAtOnce int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.open), e.mostAtOnce
}

// running creates a running task of web on n1.
func (c *cluster) running(id string, slot int) {
	c.Helper()
	c.create(&api.Task{Id: id, ServiceId: "web", Slot: uint64(slot), NodeId: "n1", Status: &api.TaskStatus{State: api.TaskState_RUNNING}})
}

func (c *cluster) shutDown(id string) {
	c.Helper()
	err := c.store.Update(c.Context(), func(tx *store.Tx) error {
		old, _ := tx.Tasks.Get(id)
		return tx.Update(&api.Task{Id: id, Meta: old.Meta, ServiceId: "web", Slot: old.Slot, NodeId: "n1", Status: &api.TaskStatus{State: api.TaskState_SHUTDOWN}})
	})
	if err != nil {
		c.Fatal(err)
	}
}

// collect reads in the background. The result stops r, and returns its lines in the order of their arrival.
func (r reader) collect() func() []string {
	var all []string
	var running sync.WaitGroup
	running.Go(func() {
		for {
			lines, err := r.next()
			if err != nil {
				return
			}
			all = append(all, lines...)
		}
	})
	return func() []string { r.stop(); running.Wait(); return all }
}

func TestFollowingThroughDeploysLeavesNoFeedBehind(t *testing.T) {
	for _, selector := range []*api.LogSelector{web, {NodeIds: []string{"n1"}}} {
		t.Run(selector.String(), func(t *testing.T) {
			inBubble(t, func(c *cluster) {
				e, stop := c.engine()
				defer stop()
				c.running("v0", 1)
				want := e.write("v0", 3)
				lines := c.read(selector, &api.LogSubscriptionOptions{Follow: true}).collect()
				for i := range 10 {
					old, next := fmt.Sprint("v", i), fmt.Sprint("v", i+1)
					want = append(want, e.write(old, 2)...)
					c.shutDown(old)
					c.running(next, 1)
					want = append(want, e.write(next, 3)...)
					advance(5 * time.Second)
				}
				if open, _ := e.subscriptions(); open != 1 {
					c.Errorf("the engine has %d subscriptions, want that of the running task", open)
				}
				if got := lines(); !slices.Equal(got, want) {
					c.Errorf("got %q, want %q", got, want)
				}
				advance(time.Second)
				if open, _ := e.subscriptions(); open != 0 {
					c.Errorf("the engine has %d subscriptions after the reader has left", open)
				}
			})
		})
	}
}

func TestReplicaIsReadOldestFirst(t *testing.T) {
	inBubble(t, func(c *cluster) {
		e, stop := c.engine()
		defer stop()
		c.running("old", 1)
		want := e.write("old", 2000)
		c.shutDown("old")
		advance(time.Second)
		c.running("new", 1)
		want = append(want, e.write("new", 1)...)
		for _, follow := range []bool{false, true} {
			lines := c.read(web, &api.LogSubscriptionOptions{Follow: follow}).collect()
			advance(time.Second)
			if got := lines(); !slices.Equal(got, want) {
				c.Errorf("follow %v: got %d lines, of which the new task's is number %d", follow, len(got), slices.Index(got, "new.0@n1")+1)
			}
		}
	})
}

// The streams of a node's feeds share a connection with its heartbeats.
func TestMoreTasksThanFeedsAreFollowed(t *testing.T) {
	inBubble(t, func(c *cluster) {
		e, stop := c.engine()
		defer stop()
		const tasks = 230
		for i := range tasks {
			c.running(fmt.Sprint("t", i), i+1)
		}
		lines := c.read(web, &api.LogSubscriptionOptions{Follow: true}).collect()
		var want []string
		for range 3 {
			for i := range tasks {
				want = append(want, e.write(fmt.Sprint("t", i), 2)...)
			}
			advance(4 * time.Second)
		}
		slices.Sort(want)
		if got := slices.Sorted(slices.Values(lines())); !slices.Equal(got, want) {
			c.Errorf("got %d lines, want %d", len(got), len(want))
		}
		if _, most := e.subscriptions(); most > 200 {
			c.Errorf("the engine had %d subscriptions at once", most)
		}
	})
}

func TestStalledReaderDoesNotKeepAllFeeds(t *testing.T) {
	inBubble(t, func(c *cluster) {
		e, stop := c.engine()
		defer stop()
		var want []string
		for i := range 400 {
			c.running(fmt.Sprint("t", i), i+1)
			want = append(want, e.write(fmt.Sprint("t", i), 20)...)
		}
		stalled := c.read(web, nil)
		if open, _ := e.subscriptions(); open != 200 {
			c.Fatalf("the stalled reader has %d feeds, want all 200", open)
		}
		if got, err := c.read(&api.LogSelector{TaskIds: []string{"t1", "t2"}}, nil).all(); len(strings.Fields(got)) != 40 || err != nil {
			c.Errorf("another reader got %q, %v", got, err)
		}
		slices.Sort(want)
		if got, err := stalled.all(); got != strings.Join(want, " ") || err != nil {
			c.Errorf("the stalled reader got %d of %d lines in the end, %v", len(strings.Fields(got)), len(want), err)
		}
		if _, most := e.subscriptions(); most > 200 {
			c.Errorf("the engine had %d subscriptions at once", most)
		}
	})
}

// What a running task writes while it waits for its turn would be cut by the tail.
func TestFollowerOfNewLinesDoesNotWaitForEndedTasks(t *testing.T) {
	inBubble(t, func(c *cluster) {
		e, stop := c.engine()
		defer stop()
		c.create(&api.Task{Id: "old", ServiceId: "web", Slot: 1, NodeId: "n2", Status: &api.TaskStatus{State: api.TaskState_SHUTDOWN}})
		advance(time.Second)
		c.running("new", 1)
		lines := c.read(web, &api.LogSubscriptionOptions{Follow: true, Tail: -1}).collect()
		want := e.write("new", 1)
		advance(2 * time.Second)
		if got := lines(); !slices.Equal(got, want) {
			c.Errorf("got %q while the old task's node is silent, want %q", got, want)
		}
	})
}
