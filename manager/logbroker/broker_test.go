package logbroker_test

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/agent/exec"
	"skep/agent/exec/fake"
	"skep/api"
	"skep/internal/access/rights"
)

var web = &api.LogSelector{ServiceIds: []string{"web"}}

func TestServiceLogsComeFromAllNodes(t *testing.T) {
	inBubble(t, func(c *cluster) {
		_, stop1 := c.machine("n1", 3)
		defer stop1()
		_, stop2 := c.machine("n2", 3)
		defer stop2()
		c.task("a", "n1")
		c.task("b", "n1")
		c.task("c", "n2")
		advance(time.Second)
		for _, test := range []struct {
			selector *api.LogSelector
			options  *api.LogSubscriptionOptions
			want     string
		}{
			{web, nil, "a.1@n1 a.2@n1 a.3@n1 b.1@n1 b.2@n1 b.3@n1 c.1@n2 c.2@n2 c.3@n2"},
			{web, &api.LogSubscriptionOptions{Tail: -2}, "a.3@n1 b.3@n1 c.3@n2"},
			{web, &api.LogSubscriptionOptions{Tail: -1}, ""},
			{web, &api.LogSubscriptionOptions{Since: timestamppb.Now()}, ""},
			{web, &api.LogSubscriptionOptions{Streams: []api.LogStream{api.LogStream_LOG_STREAM_STDERR}}, ""},
			{&api.LogSelector{NodeIds: []string{"n2"}, TaskIds: []string{"a"}}, nil, "a.1@n1 a.2@n1 a.3@n1 c.1@n2 c.2@n2 c.3@n2"},
			{&api.LogSelector{NodeIds: []string{"n3"}}, nil, ""},
		} {
			if got, err := c.read(test.selector, test.options).all(); got != test.want || err != nil {
				c.Errorf("%v, %v: got %q, %v; want %q", test.selector, test.options, got, err, test.want)
			}
		}
	})
}

func TestFollowIncludesNewTasks(t *testing.T) {
	inBubble(t, func(c *cluster) {
		_, stop1 := c.machine("n1", 1)
		defer stop1()
		_, stop2 := c.machine("n2", 1)
		defer stop2()
		c.task("a", "n1")
		r := c.read(web, &api.LogSubscriptionOptions{Follow: true})
		defer r.stop()
		for _, task := range []struct{ id, node string }{{"a", "n1"}, {"b", "n1"}, {"c", "n2"}} {
			if task.id != "a" {
				c.task(task.id, task.node)
			}
			if got, err := r.next(); fmt.Sprint(got) != "["+task.id+".1@"+task.node+"]" || err != nil {
				c.Fatalf("got %v, %v; want the output of %s", got, err, task.id)
			}
		}
	})
}

func TestFollowEndsWhenTaskStops(t *testing.T) {
	inBubble(t, func(c *cluster) {
		e, stop := c.machine("n1", 2)
		defer stop()
		c.task("a", "n1")
		advance(time.Second)
		time.AfterFunc(time.Hour, func() { e.End("a", 0) })
		began := time.Now()
		got, err := c.read(&api.LogSelector{TaskIds: []string{"a"}}, &api.LogSubscriptionOptions{Follow: true}).all()
		if got != "a.1@n1 a.2@n1" || err != nil {
			c.Errorf("got %q, %v", got, err)
		}
		if took := time.Since(began) - time.Hour; took < 0 || took > time.Second {
			c.Errorf("it ended %v after the task", took)
		}
	})
}

func TestSilentNodeTimesOut(t *testing.T) {
	inBubble(t, func(c *cluster) {
		_, stop := c.machine("n1", 1)
		defer stop()
		c.task("a", "n1")
		advance(time.Second)
		c.create(&api.Task{Id: "b", ServiceId: "web", NodeId: "n2", Status: &api.TaskStatus{State: api.TaskState_RUNNING}})
		conn := c.conn("n2")
		defer conn.Close()
		if _, err := api.NewLogBrokerClient(conn).ListenSubscriptions(c.Context(), &api.ListenSubscriptionsRequest{}); err != nil {
			c.Fatal(err)
		}
		began := time.Now()
		got, err := c.read(web, nil).all()
		if want := "warning: incomplete log stream: node n2 did not respond for 10s"; got != "a.1@n1" || status.Code(err) != codes.Unknown || status.Convert(err).Message() != want {
			c.Errorf("got %q, %v; want that of a and %q", got, err, want)
		}
		if took := time.Since(began); took > 12*time.Second {
			c.Errorf("it took %v", took)
		}
	})
}

// slowLogs is an executor whose tasks need a minute to find the first line of their logs.
type slowLogs struct{ exec.Executor }

func (e slowLogs) Controller(task *api.Task, deps exec.Dependencies) (exec.Controller, error) {
	controller, err := e.Executor.Controller(task, deps)
	return slowLogController{controller}, err
}

type slowLogController struct{ exec.Controller }

func (slowLogController) Logs(context.Context, exec.LogOptions) iter.Seq2[exec.LogMessage, error] {
	return func(yield func(exec.LogMessage, error) bool) {
		advance(time.Minute)
		yield(exec.LogMessage{Time: time.Now(), Data: []byte("last\n")}, nil)
	}
}

func TestNodeThatSearchesALargeLogDoesNotTimeOut(t *testing.T) {
	inBubble(t, func(c *cluster) {
		defer c.runAgent("n1", slowLogs{fake.New(fake.Config{})})()
		c.task("a", "n1")
		advance(time.Second)
		if got, err := c.read(web, &api.LogSubscriptionOptions{Tail: -2}).all(); got != "last@n1" || err != nil {
			c.Errorf("got %q, %v; want the last line", got, err)
		}
	})
}

// Raw protocol calls stand in for engines.
func TestSlowSubscriberBlocksOnlyItsPublishers(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.create(&api.Task{Id: "a", ServiceId: "web", NodeId: "n1", Status: &api.TaskStatus{State: api.TaskState_RUNNING}})
		conn := c.conn("n1")
		defer conn.Close()
		node := api.NewLogBrokerClient(conn)
		subscriptions, err := node.ListenSubscriptions(c.Context(), &api.ListenSubscriptionsRequest{})
		if err != nil {
			c.Fatal(err)
		}
		sent := map[string]*atomic.Int64{}
		publish := func() {
			subscription, err := subscriptions.Recv()
			if err != nil {
				c.Fatal(err)
			}
			stream, err := node.PublishLogs(c.Context())
			if err != nil {
				c.Fatal(err)
			}
			n := new(atomic.Int64)
			sent[subscription.GetId()] = n
			go func() {
				for ; n.Load() < 5000; n.Add(1) {
					if stream.Send(line(subscription.GetId(), "n1", "a")) != nil {
						return
					}
				}
				_ = stream.Send(&api.PublishLogsMessage{SubscriptionId: subscription.GetId(), Close: true})
				_, _ = stream.CloseAndRecv()
			}()
		}
		slow := c.read(web, nil)
		publish()
		advance(20 * time.Second) // backpressure must not time out the node
		for _, n := range sent {
			if n.Load() > 1100 { // a queue takes 500, and so does a response
				c.Errorf("%d messages were taken for a reader that has read none", n.Load())
			}
		}
		quick := c.read(web, nil)
		publish()
		if got, err := quick.all(); len(strings.Fields(got)) != 5000 || err != nil {
			c.Errorf("the other reader got %d lines, %v", len(strings.Fields(got)), err)
		}
		if got, err := slow.all(); len(strings.Fields(got)) != 5000 || err != nil {
			c.Errorf("the slow one got %d lines in the end, %v", len(strings.Fields(got)), err)
		}
	})
}

// A protocol error ends a publisher's stream immediately, even if the subscriber is blocked.
func TestFailedStreamsDoNotAccumulateBehindSlowSubscriber(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.create(&api.Task{Id: "a", ServiceId: "web", NodeId: "n1", Status: &api.TaskStatus{State: api.TaskState_RUNNING}})
		conn := c.conn("n1")
		defer conn.Close()
		node := api.NewLogBrokerClient(conn)
		subscriptions, err := node.ListenSubscriptions(c.Context(), &api.ListenSubscriptionsRequest{})
		if err != nil {
			c.Fatal(err)
		}
		slow := c.read(web, nil)
		defer slow.stop()
		subscription, err := subscriptions.Recv()
		if err != nil {
			c.Fatal(err)
		}
		publish := func(message *api.PublishLogsMessage, times int) <-chan error {
			stream, err := node.PublishLogs(c.Context())
			if err != nil {
				c.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() {
				for range times {
					if stream.Send(message) != nil {
						break // the response carries the error
					}
				}
				_, err := stream.CloseAndRecv()
				ended <- err
			}()
			synctest.Wait()
			return ended
		}
		publish(line(subscription.GetId(), "n1", "a"), 5000)
		wrong := line(subscription.GetId(), "n2", "a")
		publish(wrong, 1)
		select {
		case err := <-publish(wrong, 1):
			if status.Code(err) != codes.PermissionDenied {
				c.Errorf("got %v, want that it is denied", err)
			}
		default:
			c.Error("the second one waits for the reader, too")
		}
	})
}

func line(subscription, node, task string) *api.PublishLogsMessage {
	return &api.PublishLogsMessage{SubscriptionId: subscription, Messages: []*api.LogMessage{{
		Context: &api.LogContext{NodeId: node, TaskId: task, ServiceId: "web"}, Timestamp: timestamppb.Now(),
		Stream: api.LogStream_LOG_STREAM_STDOUT, Data: []byte("x\n"),
	}}}
}

func TestNodeReceivesItsSubscriptions(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.create(&api.Task{Id: "a", ServiceId: "web", NodeId: "n1", Status: &api.TaskStatus{State: api.TaskState_RUNNING}})
		listen := func(node string) (api.LogBroker_ListenSubscriptionsClient, api.LogBrokerClient, func()) {
			conn := c.conn(node)
			client := api.NewLogBrokerClient(conn)
			stream, err := client.ListenSubscriptions(c.Context(), &api.ListenSubscriptionsRequest{})
			if err != nil {
				c.Fatal(err)
			}
			return stream, client, conn.Close
		}
		other, _, end := listen("n2")
		otherResult := make(chan error, 1)
		go func() { _, err := other.Recv(); otherResult <- err }()

		r := c.read(web, &api.LogSubscriptionOptions{Follow: true, Tail: -4, Streams: []api.LogStream{api.LogStream_LOG_STREAM_STDOUT}})
		subscriptions, node, hangUp := listen("n1") // after the subscription began
		subscription, err := subscriptions.Recv()
		if err != nil || subscription.GetOptions().GetTail() != -4 || subscription.GetSelector().GetTaskIds()[0] != "a" {
			c.Fatalf("received %v, %v", subscription, err)
		}
		stream, err := node.PublishLogs(c.Context())
		if err != nil {
			c.Fatal(err)
		}
		message, stderr := line(subscription.GetId(), "n1", "a"), line(subscription.GetId(), "n1", "a")
		stderr.Messages[0].Stream = api.LogStream_LOG_STREAM_STDERR
		message.Messages = append(message.Messages, stderr.Messages...) // stderr was not requested
		if err := stream.Send(message); err != nil {
			c.Fatal(err)
		}
		if got, err := r.next(); len(got) != 1 || err != nil {
			c.Fatalf("got %v, %v", got, err)
		}
		synctest.Wait()

		// After a reconnect the tail is replaced by a start time.
		hangUp()
		subscriptions, _, hangUp = listen("n1")
		if over, err := subscriptions.Recv(); err != nil || !over.GetClose() || over.GetId() != subscription.GetId() {
			c.Errorf("received %v, %v; want the earlier subscription closed", over, err)
		}
		subscription, err = subscriptions.Recv()
		since := subscription.GetOptions().GetSince().AsTime()
		if err != nil || subscription.GetOptions().GetTail() != 0 || since.Sub(message.GetMessages()[0].GetTimestamp().AsTime()) != -time.Second {
			c.Errorf("received %v, %v; want a replay that overlaps the last message", subscription, err)
		}
		r.stop()
		if over, err := subscriptions.Recv(); err != nil || !over.GetClose() || over.GetId() != subscription.GetId() {
			c.Errorf("received %v, %v; want the end of %s", over, err, subscription.GetId())
		}
		hangUp()
		end()
		if err := <-otherResult; status.Code(err) != codes.Unavailable {
			c.Errorf("a node without a selected task received the subscription (%v)", err)
		}
	})
}

func TestLosingLeadershipEndsStreams(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.create(&api.Service{Id: "web", Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "web"}}})
		r := c.read(web, &api.LogSubscriptionOptions{Follow: true})
		conn := c.conn("n1")
		defer conn.Close()
		subscriptions, err := api.NewLogBrokerClient(conn).ListenSubscriptions(c.Context(), &api.ListenSubscriptionsRequest{})
		if err != nil {
			c.Fatal(err)
		}
		synctest.Wait()
		c.lose()
		if _, err := r.all(); status.Code(err) != codes.Unavailable {
			c.Errorf("the reader got %v", err)
		}
		if _, err := subscriptions.Recv(); status.Code(err) != codes.Aborted {
			c.Errorf("the node got %v", err)
		}
		if _, err := c.read(web, nil).all(); status.Code(err) != codes.Unavailable {
			c.Errorf("a later subscriber got %v", err)
		}
	})
}

func TestInvalidRequests(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.create(&api.Task{Id: "a", ServiceId: "web", NodeId: "n1", Status: &api.TaskStatus{State: api.TaskState_RUNNING}})
		c.create(&api.Task{Id: "b", ServiceId: "db", NodeId: "n2", Status: &api.TaskStatus{State: api.TaskState_RUNNING}})
		for _, test := range []struct {
			selector *api.LogSelector
			options  *api.LogSubscriptionOptions
			code     codes.Code
			text     string
		}{
			{nil, nil, codes.InvalidArgument, "selector is empty"},
			{&api.LogSelector{}, nil, codes.InvalidArgument, "selector is empty"},
			{&api.LogSelector{ServiceIds: []string{"x"}}, nil, codes.NotFound, "service x"},
			{web, &api.LogSubscriptionOptions{Tail: 3}, codes.InvalidArgument, "tail is 3"},
			{web, &api.LogSubscriptionOptions{Streams: []api.LogStream{7}}, codes.InvalidArgument, "streams"},
			{web, &api.LogSubscriptionOptions{Since: &timestamppb.Timestamp{Nanos: -1}}, codes.InvalidArgument, "since"},
		} {
			if _, err := c.read(test.selector, test.options).all(); status.Code(err) != test.code || !strings.Contains(err.Error(), test.text) {
				c.Errorf("%v, %v: got %v, want %v with %q", test.selector, test.options, err, test.code, test.text)
			}
		}

		r := c.read(web, &api.LogSubscriptionOptions{Follow: true})
		defer r.stop()
		conns := map[string]api.LogBrokerClient{}
		for _, node := range []string{"", "n1", "n2"} {
			conn := c.conn(node)
			defer conn.Close()
			conns[node] = api.NewLogBrokerClient(conn)
		}
		subscriptions, err := conns["n1"].ListenSubscriptions(c.Context(), &api.ListenSubscriptionsRequest{})
		if err != nil {
			c.Fatal(err)
		}
		subscription, err := subscriptions.Recv()
		if err != nil {
			c.Fatal(err)
		}
		id := subscription.GetId()
		for _, test := range []struct {
			name, node string
			messages   []*api.PublishLogsMessage
			code       codes.Code
		}{
			{"nothing", "n1", nil, codes.InvalidArgument},
			{"no subscription", "n1", []*api.PublishLogsMessage{{}}, codes.InvalidArgument},
			{"an unknown one", "n1", []*api.PublishLogsMessage{line("x", "n1", "a")}, codes.NotFound},
			{"one of another node", "n2", []*api.PublishLogsMessage{line(id, "n2", "b")}, codes.PermissionDenied},
			{"two in one stream", "n1", []*api.PublishLogsMessage{{SubscriptionId: id}, line("x", "n1", "a")}, codes.InvalidArgument},
			{"output of another node", "n1", []*api.PublishLogsMessage{line(id, "n2", "a")}, codes.PermissionDenied},
			{"output of another node's task", "n1", []*api.PublishLogsMessage{line(id, "n1", "b")}, codes.PermissionDenied},
			{"no end", "n1", []*api.PublishLogsMessage{{SubscriptionId: id}}, codes.InvalidArgument},
			{"no certificate", "", []*api.PublishLogsMessage{line(id, "", "a")}, codes.PermissionDenied},
		} {
			stream, err := conns[test.node].PublishLogs(c.Context())
			if err != nil {
				c.Fatal(err)
			}
			for _, message := range test.messages {
				if stream.Send(message) != nil {
					break // the response carries the error
				}
			}
			if _, err := stream.CloseAndRecv(); status.Code(err) != test.code {
				c.Errorf("%s: got %v, want %v", test.name, err, test.code)
			}
		}
	})
}

func TestTailDoesNotCutTasksThatStartLater(t *testing.T) {
	inBubble(t, func(c *cluster) {
		for _, node := range []string{"n1", "n2"} {
			_, stop := c.machine(node, 2)
			defer stop()
		}
		c.task("a", "n1")
		advance(time.Second)
		r := c.read(web, &api.LogSubscriptionOptions{Follow: true, Tail: -2})
		c.task("b", "n1")
		c.task("c", "n2")
		time.AfterFunc(time.Minute, r.stop)
		if got, _ := r.all(); got != "a.2@n1 b.1@n1 b.2@n1 c.1@n2 c.2@n2" {
			c.Errorf("got %q", got)
		}
	})
}

func TestFollowReportsUnreachableNodeOnce(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.task("a", "n1")
		r := c.read(web, &api.LogSubscriptionOptions{Follow: true})
		time.AfterFunc(time.Minute, r.stop)
		if got, _ := r.all(); got != "skep: node n1 is unreachable: its logs are missing until it reconnects@n1" {
			c.Errorf("got %q", got)
		}
	})
}

func TestFailedPublisherResumesWithoutLossOrDuplicates(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.create(&api.Task{Id: "a", ServiceId: "web", NodeId: "n1", Status: &api.TaskStatus{State: api.TaskState_RUNNING}})
		conn := c.conn("n1")
		defer conn.Close()
		node := api.NewLogBrokerClient(conn)
		subscriptions, err := node.ListenSubscriptions(c.Context(), &api.ListenSubscriptionsRequest{})
		if err != nil {
			c.Fatal(err)
		}
		r := c.read(web, &api.LogSubscriptionOptions{Follow: true})
		defer r.stop()
		var stored []*api.LogMessage
		written := timestamppb.Now()
		for len(stored) < 3 {
			subscription, err := subscriptions.Recv()
			if err != nil {
				c.Fatal(err)
			}
			if subscription.GetClose() {
				continue
			}
			text := fmt.Sprint(len(stored))
			stored = append(stored, &api.LogMessage{Context: &api.LogContext{NodeId: "n1", TaskId: "a"}, Timestamp: written, Data: []byte(text)})
			stream, err := node.PublishLogs(c.Context())
			if err != nil {
				c.Fatal(err)
			}
			if err := stream.Send(&api.PublishLogsMessage{SubscriptionId: subscription.GetId(), Messages: stored}); err != nil {
				c.Fatal(err)
			}
			if got, err := r.next(); fmt.Sprint(got) != "["+text+"@n1]" {
				c.Fatalf("got %v, %v; want only line %s", got, err, text)
			}
			_, _ = stream.CloseAndRecv() // a failure, since Close was not sent
		}
	})
}

func TestOneUserLeavesLogReadersForOthers(t *testing.T) {
	inBubble(t, func(c *cluster) {
		_, stop := c.machine("n1", 1)
		defer stop()
		for _, id := range []string{"a", "b", "c"} { // a reader counts once
			c.task(id, "n1")
		}
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		// follow opens readers until one is refused.
		follow := func(caller *rights.Caller) (n int, err error) {
			conn := c.conn("m")
			conn.Admit = func(ctx context.Context) context.Context { return rights.With(ctx, caller) }
			context.AfterFunc(ctx, func() { conn.Close() })
			request := &api.SubscribeLogsRequest{Selector: web, Options: &api.LogSubscriptionOptions{Follow: true}}
			for ; ; n++ {
				stream, err := api.NewLogsClient(conn).SubscribeLogs(ctx, request)
				if err == nil {
					_, err = stream.Recv()
				}
				if err != nil {
					return n, err
				}
			}
		}
		if n, err := follow(rights.ReadSocket()); n != 100 || !strings.Contains(err.Error(), "for one user") {
			c.Errorf("one user got %d readers, and then %v", n, err)
		}
		if n, err := follow(rights.Admin("root")); n != 100 || !strings.Contains(err.Error(), "limit of 200") {
			c.Errorf("an admin got %d readers, and then %v", n, err)
		}
	})
}
