package sitechecknode

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/vishvananda/netns"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/model"
)

// Checker does a node's part of the site checks. Its exported fields are required.
type Checker struct {
	Engine *localengine.Engine
	// OutlivedSignal returns the field of that name in a container's [skep.TaskSockets].
	OutlivedSignal func(containerID string) bool

	client Client

	mu sync.Mutex
	// pids holds the main process of each container, so that a check inspects only new ones.
	pids map[string]int
}

// Sockets returns where some tasks listen, and which of them have ended.
func (s *Checker) Sockets(ctx context.Context, r *skep.NodeListSockets) (*skep.NodeSockets, error) {
	containers, err := s.taskContainers(ctx)
	if err != nil {
		return nil, err
	}
	reply := &skep.NodeSockets{Tasks: map[string]*skep.TaskSockets{}}
	var processes Processes
	if r.GetWork() {
		processes = ReadProcesses(os.DirFS("/proc"))
	}
	for _, id := range r.GetTaskIds() {
		c, running := containers[id]
		if !running {
			reply.EndedTaskIds = append(reply.EndedTaskIds, id)
			continue
		}
		pid, err := s.pidOf(ctx, c.ID)
		if err != nil {
			continue
		}
		if listening, err := taskcontainer.ListeningOf(pid); err == nil {
			reply.Tasks[id] = &skep.TaskSockets{
				Listening: listening, Paused: c.State == container.StatePaused,
				Healthy: strings.HasSuffix(c.Status, "(healthy)"), Work: processes.WorkOf(pid), Addresses: addressesOf(c),
				OutlivedSignal: s.OutlivedSignal(c.ID),
			}
			if slices.Contains(r.GetCountedTaskIds(), id) {
				countFailedChecks(ctx, s.Engine, c, reply.Tasks[id])
			}
		}
	}
	return reply, nil
}

// Request requests sites from a proxy or an application. It connects from the container's network namespace to the
// container's own address, and not to loopback, which allow lists tend to trust.
func (s *Checker) Request(ctx context.Context, r *skep.NodeRequestSites) (*skep.NodeSiteAnswers, error) {
	containers, err := s.taskContainers(ctx)
	if err != nil {
		return nil, err
	}
	c := containers[r.GetProxyTaskId()]
	if c.State != container.StateRunning {
		return nil, model.Errorf(model.NotFound, "the container is paused or does not run")
	}
	pid, err := s.pidOf(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	// A request that stays open may dial after this method has returned. Unlike a handle, a closed file then gives an error.
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return nil, fmt.Errorf("open the container's network, for which swarmd must run as root: %w", err)
	}
	defer func() { _ = namespace.Close() }()
	if err := inNetworkOf(namespace, func() error { return nil }); err != nil { // this is no fault of the sites
		return nil, err
	}
	var listening []string
	if r.GetDirect() {
		listening, _ = taskcontainer.ListeningOf(pid) // without them, any address is tried
	}
	dial := func(ctx context.Context, network, address string) (conn net.Conn, _ error) {
		err := inNetworkOf(namespace, func() (err error) {
			// With a single literal address, the dialer creates the socket on this thread.
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	answers := s.client.Request(ctx, func(ctx context.Context, port uint32) (net.Conn, error) {
		return dial(ctx, "tcp", addressOf(c, listening, uint16(port)).String())
	}, r)
	if len(r.GetLogins()) == 0 {
		return answers, nil
	}
	if dialer, err := newLoginDialer(fmt.Sprintf("/proc/%d/root", pid), dial); err == nil { // otherwise no login is known to fail
		answers.UnreachableLogins = dialer.unreachable(ctx, r.GetLogins())
	}
	return answers, nil
}

// inNetworkOf is taskcontainer.InNetwork for a file that may be closed meanwhile.
func inNetworkOf(namespace *os.File, f func() error) error {
	raw, err := namespace.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = taskcontainer.InNetwork(netns.NsHandle(fd), f) }); closed != nil {
		return closed
	}
	return err
}

// Close ends the requests that are still open.
func (s *Checker) Close() { s.client.Close() }

// addressOf returns where to connect to a port. A program that binds to its host name listens on only one network.
func addressOf(c container.Summary, listening []string, port uint16) netip.AddrPort {
	if c.NetworkSettings != nil {
		for _, endpoint := range c.NetworkSettings.Networks {
			if endpoint != nil && slices.Contains(listening, netip.AddrPortFrom(endpoint.IPAddress, port).String()) {
				return netip.AddrPortFrom(endpoint.IPAddress, port)
			}
		}
	}
	return netip.AddrPortFrom(ownAddress(c), port)
}

// addressesOf returns the IPv4 addresses of a container by the name of their network.
func addressesOf(c container.Summary) map[string]string {
	if c.NetworkSettings == nil {
		return nil
	}
	addresses := map[string]string{}
	for name, endpoint := range c.NetworkSettings.Networks {
		if endpoint != nil && endpoint.IPAddress.IsValid() {
			addresses[name] = endpoint.IPAddress.String()
		}
	}
	return addresses
}

// ownAddress returns an address of a container, or else loopback. The engine drops a container's own connections to its
// address on the ingress network.
func ownAddress(c container.Summary) netip.Addr {
	if c.NetworkSettings != nil {
		for _, name := range slices.Sorted(maps.Keys(c.NetworkSettings.Networks)) {
			if endpoint := c.NetworkSettings.Networks[name]; name != "ingress" && endpoint != nil && endpoint.IPAddress.IsValid() {
				return endpoint.IPAddress
			}
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// taskContainers returns the running containers by task ID, and forgets the processes of all others.
func (s *Checker) taskContainers(ctx context.Context) (map[string]container.Summary, error) {
	all, err := s.Engine.RecentContainers(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask its Docker Engine for the containers: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	byTask, pids := map[string]container.Summary{}, map[string]int{}
	for _, c := range all {
		if localengine.IsTask(c.Labels, c.Names...) {
			byTask[c.Labels[localengine.TaskIDLabel]], pids[c.ID] = c, s.pids[c.ID]
		}
	}
	s.pids = pids
	return byTask, nil
}

// pidOf returns the main process of a container that taskContainers has listed.
func (s *Checker) pidOf(ctx context.Context, id string) (int, error) {
	s.mu.Lock()
	pid := s.pids[id]
	s.mu.Unlock()
	if groups, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)); strings.Contains(string(groups), id) {
		return pid, nil
	}
	r, err := s.Engine.Docker(ctx).ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil {
		return 0, err
	}
	if r.Container.State == nil || r.Container.HostConfig == nil || hasOwnKernel(r.Container.HostConfig.Runtime) {
		return 0, fmt.Errorf("the sockets of container %.12s are not visible to swarmd", id)
	}
	if pid, err = taskcontainer.LocalPID(id, r.Container.State.Pid); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pids[id] = pid
	return pid, nil
}

// hasOwnKernel reports whether a runtime is gVisor or Kata, whose containers have no sockets in the host's kernel.
func hasOwnKernel(runtime string) bool {
	return strings.Contains(runtime, "runsc") || strings.Contains(runtime, "kata")
}

// countFailedChecks adds the failures in a row of a container's health check to a reading.
func countFailedChecks(ctx context.Context, e *localengine.Engine, c container.Summary, reading *skep.TaskSockets) {
	if !strings.Contains(c.Status, "health") {
		return
	}
	r, err := e.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil || r.Container.State == nil || r.Container.State.Health == nil {
		return // it may be gone by now
	}
	reading.FailedChecks = uint32(r.Container.State.Health.FailingStreak)
	if reading.FailedChecks > 0 {
		reading.ImageCheckRetries = uint32(max(e.ImageCheck(ctx, r.Container.Image).Retries, 0))
	}
}
