package localengine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/prometheus/procfs"
	"github.com/vishvananda/netns"

	"skep/internal/tunnel"
	"skep/model"
)

const (
	// taskIDLabel is set by the engine on the container of each task.
	taskIDLabel = "com.docker.swarm.task.id"
	dialTimeout = 5 * time.Second
)

// taskContainer is the container of a task.
type taskContainer struct {
	docker *client.Client
	id     string
}

// Task returns the running container of a task. Other containers cannot be reached.
func (e *Engine) Task(ctx context.Context, taskID string) (tunnel.Task, error) {
	c, err := e.findContainer(ctx, taskID, client.ContainerListOptions{Filters: client.Filters{}})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// findContainer returns the container of a task if it is among those listed.
func (e *Engine) findContainer(ctx context.Context, taskID string, list client.ContainerListOptions) (*taskContainer, error) {
	ctx, cancel := context.WithTimeout(ctx, infoTimeout)
	defer cancel()
	docker := e.client.Current(ctx)
	list.Filters = list.Filters.Add("label", taskIDLabel+"="+taskID)
	found, err := docker.ContainerList(ctx, list)
	if err != nil {
		return nil, fmt.Errorf("ask its Docker Engine for the task's container: %w", err)
	}
	for _, c := range found.Items {
		if c.Labels[taskIDLabel] == taskID && IsTask(c.Labels, c.Names...) {
			return &taskContainer{docker: docker, id: c.ID}, nil
		}
	}
	return nil, model.Errorf(model.NotFound, "the task has no running container")
}

// Usage implements tunnel.Task. Like "docker stats", it does not count inactive file cache.
func (c *taskContainer) Usage(ctx context.Context) (tunnel.Usage, error) {
	r, err := c.docker.ContainerStats(ctx, c.id, client.ContainerStatsOptions{})
	if err != nil {
		return tunnel.Usage{}, err
	}
	defer r.Body.Close()
	var stats container.StatsResponse
	if err := json.NewDecoder(r.Body).Decode(&stats); err != nil {
		return tunnel.Usage{}, fmt.Errorf("read the container's statistics: %w", err)
	}
	if stats.Read.IsZero() {
		return tunnel.Usage{}, errors.New("the container has stopped")
	}
	memory := stats.MemoryStats
	cache := cmp.Or(memory.Stats["total_inactive_file"], memory.Stats["inactive_file"]) // cgroup v1, v2
	return tunnel.Usage{
		At: stats.Read, CPU: time.Duration(stats.CPUStats.CPUUsage.TotalUsage),
		Memory: memory.Usage - min(cache, memory.Usage), PIDs: stats.PidsStats.Current,
	}, nil
}

// Dial implements tunnel.Task. The host has no route into an overlay network, so it connects from
// the container's network namespace: to loopback, or else to one of the container's addresses.
func (c *taskContainer) Dial(ctx context.Context, port uint32) (net.Conn, error) {
	return c.dial(ctx, port, netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback())
}

// dial tries addrs, and then the container's own addresses.
func (c *taskContainer) dial(ctx context.Context, port uint32, addrs ...netip.Addr) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	r, err := c.docker.ContainerInspect(ctx, c.id, client.ContainerInspectOptions{})
	if err != nil {
		return nil, err
	}
	pid, err := c.localPID(r.Container.State.Pid)
	if err != nil {
		return nil, err
	}
	namespace, err := netns.GetFromPid(pid)
	if err != nil {
		return nil, fmt.Errorf("open the container's network, for which swarmd must run as root: %w", err)
	}
	defer func() { _ = namespace.Close() }()
	for _, endpoint := range r.Container.NetworkSettings.Networks {
		if endpoint.IPAddress.IsValid() {
			addrs = append(addrs, endpoint.IPAddress)
		}
	}
	var conn net.Conn
	err = inNetwork(namespace, func() error {
		var first error
		for _, addr := range addrs {
			// With a single literal address, the dialer creates the socket on this thread.
			conn, err = new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(addr, uint16(port)).String())
			if err == nil {
				return nil
			}
			first = cmp.Or(first, err)
		}
		return fmt.Errorf("connect to port %d: %w", port, first)
	})
	return conn, err
}

// inNetwork calls f on a thread that is in a network namespace.
func inNetwork(namespace netns.NsHandle, f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		home, err := netns.Get()
		if err == nil {
			defer func() { _ = home.Close() }()
			err = netns.Set(namespace)
		}
		if err != nil {
			runtime.UnlockOSThread()
			result <- fmt.Errorf("enter the container's network, for which swarmd must run as root: %w", err)
			return
		}
		err = f()
		if netns.Set(home) == nil { // otherwise the thread must end with this goroutine
			runtime.UnlockOSThread()
		}
		result <- err
	}()
	return <-result
}

// localPID translates the engine's ID of one of the container's processes. The two differ if the
// engine has a PID namespace of its own. The cgroup proves that the process is the container's.
func (c *taskContainer) localPID(enginePID int) (int, error) {
	matches := func(p procfs.Proc) bool {
		groups, _ := p.Cgroups()
		if !slices.ContainsFunc(groups, func(g procfs.Cgroup) bool { return strings.Contains(g.Path, c.id) }) {
			return false
		}
		status, _ := p.NewStatus()
		ids := status.NSpids // from this process's namespace down to the container's
		// The engine's namespace is the last but one, or the last with "pid: host".
		return slices.Contains(ids[max(len(ids)-2, 0):], uint64(enginePID))
	}
	if p, err := procfs.NewProc(enginePID); err == nil && matches(p) {
		return p.PID, nil
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return 0, err
	}
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i].PID, nil
	}
	return 0, errors.New("swarmd cannot see the container's process: it has exited, or swarmd is not on the engine's host")
}
