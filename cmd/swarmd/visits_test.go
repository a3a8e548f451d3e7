package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/grpc"

	"skep/api"
	"skep/client"
)

// visits sends requests to a service's tasks in the background of a script. Like a load balancer, it
// follows the Watch API and uses only tasks whose desired and observed states are RUNNING. Requests
// are never retried.
type visits struct {
	cancel context.CancelFunc
	going  sync.WaitGroup
	conns  []*grpc.ClientConn

	mu     sync.Mutex
	tasks  map[string]*api.Task
	known  chan struct{} // closed once a task is available
	served map[string]int
	lost   []string
}

// visited holds the running visits by script directory.
type visited struct{ byScript sync.Map }

// command implements "visit start VISITORS SERVICE SOCKET…" and "visit stop", which fails if any
// request was lost.
func (l *visited) command(ts *testscript.TestScript, neg bool, args []string) {
	switch {
	case !neg && len(args) > 3 && args[0] == "start":
		count, err := strconv.Atoi(args[1])
		ts.Check(err)
		l.start(ts, count, args[2], args[3:])
	case !neg && len(args) == 1 && args[0] == "stop":
		running, ok := l.byScript.LoadAndDelete(ts.Getenv("WORK"))
		if !ok {
			ts.Fatalf("no visitors are running")
		}
		v, _ := running.(*visits)
		ts.Check(v.stop())
		requests := 0
		for _, n := range v.served {
			requests += n
		}
		if len(v.lost) > 0 {
			ts.Fatalf("%d of %d requests were lost:\n%s", len(v.lost), requests+len(v.lost), strings.Join(v.lost[:min(len(v.lost), 20)], "\n"))
		}
		_, err := fmt.Fprintf(ts.Stdout(), "%d requests to %d tasks, none lost\n", requests, len(v.served))
		ts.Check(err)
	default:
		ts.Fatalf("usage: visit start VISITORS SERVICE SOCKET… | visit stop")
	}
}

func (l *visited) start(ts *testscript.TestScript, count int, service string, sockets []string) {
	ctx, cancel := context.WithCancel(context.Background())
	v := &visits{cancel: cancel, known: make(chan struct{}), served: map[string]int{}}
	for _, socket := range sockets {
		conn, err := client.DialSocket(ts.MkAbs(socket))
		ts.Check(err)
		v.conns = append(v.conns, conn)
	}
	if _, twice := l.byScript.LoadOrStore(ts.Getenv("WORK"), v); twice {
		ts.Fatalf("visitors are already running")
	}
	ts.Defer(func() { _ = v.stop() })
	v.going.Go(func() {
		for turn := 0; ctx.Err() == nil; turn++ {
			_ = v.follow(ctx, v.conns[turn%len(v.conns)], service) // on error, try the next manager
			select {
			case <-ctx.Done():
			case <-time.After(lull):
			}
		}
	})
	select {
	case <-v.known:
	case <-time.After(requestLimit):
		ts.Fatalf("after %s no task of %s runs", requestLimit, service)
	}
	for i := range count {
		v.going.Go(func() {
			for turn := i; ctx.Err() == nil; turn += count {
				v.visit(turn)
				<-time.After(lull)
			}
		})
	}
}

func (v *visits) stop() error {
	v.cancel()
	v.going.Wait()
	var errs []error
	for _, conn := range v.conns {
		errs = append(errs, conn.Close())
	}
	v.conns = nil
	return errors.Join(errs...)
}

// follow tracks a service's tasks until the manager's watch fails.
func (v *visits) follow(ctx context.Context, conn *grpc.ClientConn, service string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all := api.WatchActionKind_WATCH_ACTION_CREATE | api.WatchActionKind_WATCH_ACTION_UPDATE | api.WatchActionKind_WATCH_ACTION_REMOVE
	stream, err := api.NewWatchClient(conn).Watch(ctx, &api.WatchRequest{Entries: []*api.WatchRequest_WatchEntry{{Kind: "task", Action: all}}})
	if err != nil {
		return err
	}
	if _, err := stream.Recv(); err != nil { // wait until the watch is established
		return err
	}
	listed, err := api.NewControlClient(conn).ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{NamePrefixes: []string{service + "."}}})
	if err != nil {
		return err
	}
	v.learn(func() {
		v.tasks = map[string]*api.Task{}
		for _, t := range listed.GetTasks() {
			v.tasks[t.GetId()] = t
		}
	})
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		v.learn(func() {
			for _, e := range m.GetEvents() {
				t := e.GetObject().GetTask()
				switch {
				case t.GetServiceAnnotations().GetName() != service:
				case e.GetAction() == api.WatchActionKind_WATCH_ACTION_REMOVE:
					delete(v.tasks, t.GetId())
				case t.GetMeta().GetVersion().GetIndex() > v.tasks[t.GetId()].GetMeta().GetVersion().GetIndex():
					v.tasks[t.GetId()] = t
				}
			}
		})
	}
}

func (v *visits) learn(change func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	change()
	select {
	case <-v.known:
	default:
		if len(v.open()) > 0 {
			close(v.known)
		}
	}
}

// open returns the tasks that can receive requests. The caller holds v.mu.
func (v *visits) open() []*api.Task {
	var open []*api.Task
	for _, t := range v.tasks {
		if t.GetDesiredState() == api.TaskState_RUNNING && t.GetStatus().GetState() == api.TaskState_RUNNING && len(t.GetStatus().GetPortStatus().GetPorts()) > 0 {
			open = append(open, t)
		}
	}
	slices.SortFunc(open, func(a, b *api.Task) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return open
}

// visit sends one request to the next task, round-robin.
func (v *visits) visit(turn int) {
	v.mu.Lock()
	open := v.open()
	v.mu.Unlock()
	began := time.Now()
	err, name := errors.New("no task is running"), "none"
	if len(open) > 0 {
		t := open[turn%len(open)]
		name = t.GetAnnotations().GetName()
		err = request(fmt.Sprintf("http://127.0.0.1:%d/slow", t.GetStatus().GetPortStatus().GetPorts()[0].GetPublishedPort()))
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if err != nil {
		v.lost = append(v.lost, fmt.Sprintf("%s to %s after %s: %v", began.Format(time.StampMilli), name, time.Since(began), err))
		return
	}
	v.served[name]++
}

// request sends a GET on a new connection, because net/http retries on reused ones.
func request(url string) error {
	c := http.Client{Timeout: requestLimit, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := c.Get(url)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, answer.Body); err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	return nil
}
