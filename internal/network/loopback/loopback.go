package loopback

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"skep/internal/state"
)

const (
	// linger is how long a port stays open without a task.
	linger = 5 * time.Second
	// patience is how long a connection waits for a task that accepts it.
	patience      = 30 * time.Second
	retryInterval = 200 * time.Millisecond
	pollInterval  = time.Second
)

// Task is a container that has loopback ports, and runs or has not started yet.
type Task struct {
	Service string
	Created time.Time
	Ports   []state.LoopbackPort
	// Ready is set if it runs and its health check, if any, has passed.
	Ready bool
	// Dial connects to one of its ports. It is nil unless the task runs.
	Dial func(ctx context.Context, port uint32) (net.Conn, error)
}

// abandoned reports whether t is not about to start. An engine keeps a container that failed to start, or was never
// started, as long as its task is in the history of its service, which may no longer have those ports.
func (t Task) abandoned() bool { return t.Dial == nil && time.Since(t.Created) > patience }

// Server keeps the loopback ports of an engine's tasks open.
type Server struct {
	// Tasks lists the engine's tasks that have loopback ports, oldest first.
	Tasks func(context.Context) ([]Task, error)
	// Watch calls changed once it watches the engine, and whenever such a task appears. It returns if that fails.
	Watch func(ctx context.Context, changed func())
	// Notify is called when the result of Status has changed.
	Notify func()

	mu      sync.Mutex
	tasks   []Task
	served  state.OpenPorts
	problem PortsError
	turn    int
}

type port struct {
	listener net.Listener
	service  string
	wanted   time.Time
	// together holds all ports of the task that last wanted this one.
	together []state.LoopbackPort
}

// Status returns the ports that are served, and why any other is not.
func (s *Server) Status() (state.OpenPorts, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.problem == "" {
		return s.served, nil
	}
	return s.served, s.problem
}

// Run serves the ports until ctx is done. It polls the engine only while there are any.
func (s *Server) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	ports := map[netip.AddrPort]*port{}
	changed := make(chan struct{}, 1)
	running.Go(func() { s.watch(ctx, changed) })
	for ctx.Err() == nil {
		tasks, err := s.Tasks(ctx)
		if err == nil { // the link reports an engine that does not answer
			tasks = slices.DeleteFunc(tasks, Task.abandoned)
			problem := s.open(ctx, ports, tasks, &running)
			s.publish(tasks, servedOf(ports, tasks), problem)
		}
		var poll <-chan time.Time
		if err != nil || len(tasks) > 0 || len(ports) > 0 {
			poll = time.After(pollInterval)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-poll:
		}
	}
	for _, p := range ports {
		p.listener.Close()
	}
}

func (s *Server) watch(ctx context.Context, changed chan<- struct{}) {
	for ctx.Err() == nil {
		s.Watch(ctx, func() {
			select {
			case changed <- struct{}{}:
			default:
			}
		})
		select {
		case <-ctx.Done():
		case <-time.After(pollInterval):
		}
	}
}

func (s *Server) publish(tasks []Task, served state.OpenPorts, problem PortsError) {
	s.mu.Lock()
	changed := served != s.served || problem != s.problem
	s.tasks, s.served, s.problem = tasks, served, problem
	s.mu.Unlock()
	if changed {
		s.Notify()
	}
}

// servedOf returns the services that have a task with all its ports open, or whose last task's ports linger.
func servedOf(ports map[netip.AddrPort]*port, tasks []Task) (served state.OpenPorts) {
	tasks = slices.Clone(tasks)
	for address, p := range ports {
		if address == p.together[0].Listen { // once for a range of ports
			tasks = append(tasks, Task{Service: p.service, Ports: p.together})
		}
	}
	for _, t := range tasks {
		closed := func(p state.LoopbackPort) bool { return ports[p.Listen] == nil || ports[p.Listen].service != t.Service }
		if !slices.ContainsFunc(t.Ports, closed) {
			served = served.With(t.Service, t.Ports)
		}
	}
	return served
}

// open makes ports match tasks, and returns the first failure of each service.
func (s *Server) open(ctx context.Context, ports map[netip.AddrPort]*port, tasks []Task, running *sync.WaitGroup) (problem PortsError) {
	now := time.Now()
	for _, t := range tasks {
		for _, wanted := range t.Ports {
			var err error
			switch p := ports[wanted.Listen]; {
			case p == nil:
				var listener net.Listener
				if listener, err = new(net.ListenConfig).Listen(ctx, "tcp", wanted.Listen.String()); err == nil {
					ports[wanted.Listen] = &port{listener: listener, service: t.Service, wanted: now, together: t.Ports}
					running.Go(func() { s.accept(ctx, listener, t.Service, wanted.Listen, running) })
				}
			case p.service == t.Service:
				p.wanted, p.together = now, t.Ports
			default:
				err = errors.New("service " + p.service + " has it")
			}
			if err != nil && problem.About(t.Service) == "" {
				problem = problem.with(t.Service, wanted.Listen, err)
			}
		}
	}
	maps.DeleteFunc(ports, func(_ netip.AddrPort, p *port) bool {
		unused := now.Sub(p.wanted) > linger
		if unused {
			p.listener.Close()
		}
		return unused
	})
	return problem
}

func (s *Server) accept(ctx context.Context, listener net.Listener, service string, address netip.AddrPort, running *sync.WaitGroup) {
	for {
		client, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) || err != nil && !pause(ctx) {
			return
		}
		if err == nil {
			running.Go(func() {
				defer client.Close()
				if task := s.dial(ctx, service, address); task != nil {
					Splice(ctx, client, task)
				}
			})
		}
	}
}

func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(retryInterval):
		return true
	}
}

// dial connects to a task behind a port. It returns nil if none accepts in time.
func (s *Server) dial(ctx context.Context, service string, address netip.AddrPort) net.Conn {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if t, target := s.choose(service, address); t.Dial != nil {
			if conn, err := t.Dial(ctx, uint32(target)); err == nil {
				return conn
			}
		}
		if !pause(ctx) {
			return nil
		}
	}
}

// choose takes the ready tasks in turn. If there are none, it takes those that are starting, as Compose would.
func (s *Server) choose(service string, address netip.AddrPort) (t Task, target uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	listens := func(p state.LoopbackPort) bool { return p.Listen == address }
	tasks := slices.DeleteFunc(slices.Clone(s.tasks), func(t Task) bool {
		return t.Service != service || t.Dial == nil || !slices.ContainsFunc(t.Ports, listens)
	})
	if slices.ContainsFunc(tasks, func(t Task) bool { return t.Ready }) {
		tasks = slices.DeleteFunc(tasks, func(t Task) bool { return !t.Ready })
	}
	if len(tasks) == 0 {
		return Task{}, 0
	}
	s.turn = (s.turn + 1) % len(tasks)
	t = tasks[s.turn]
	return t, t.Ports[slices.IndexFunc(t.Ports, listens)].Target
}

// Splice carries data until both directions have ended, and closes task.
func Splice(ctx context.Context, client, task net.Conn) {
	closeBoth := func() { client.Close(); task.Close() }
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	carry := func(to, from net.Conn) {
		_, err := io.Copy(to, from)
		if half, ok := to.(*net.TCPConn); err != nil || !ok || half.CloseWrite() != nil {
			closeBoth()
		}
	}
	var upstream sync.WaitGroup
	upstream.Go(func() { carry(task, client) })
	carry(client, task)
	upstream.Wait()
}
