package taskcontainer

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

	"skep/internal/engine/localengine"
	"skep/internal/engine/nodelink"
	"skep/model"
)

const dialTimeout = 5 * time.Second

// Finder gives access to the containers of an engine's tasks. All fields are required.
type Finder struct {
	Engine *localengine.Engine
	Kills  *MemoryKills
}

// Container is the container of a task.
type Container struct {
	Docker *client.Client
	ID     string
}

// Task returns the running container of a task. Other containers cannot be reached.
func (f *Finder) Task(ctx context.Context, taskID string) (nodelink.Task, error) {
	c, err := Find(ctx, f.Engine, taskID, client.ContainerListOptions{Filters: client.Filters{}})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// Find returns the container of a task if it is among those listed.
func Find(ctx context.Context, e *localengine.Engine, taskID string, list client.ContainerListOptions) (*Container, error) {
	ctx, cancel := context.WithTimeout(ctx, localengine.InfoTimeout)
	defer cancel()
	docker := e.Docker(ctx)
	list.Filters = list.Filters.Add("label", localengine.TaskIDLabel+"="+taskID)
	found, err := docker.ContainerList(ctx, list)
	if err != nil {
		return nil, fmt.Errorf("ask its Docker Engine for the task's container: %w", err)
	}
	for _, c := range found.Items {
		if c.Labels[localengine.TaskIDLabel] == taskID && localengine.IsTask(c.Labels, c.Names...) {
			return &Container{Docker: docker, ID: c.ID}, nil
		}
	}
	return nil, model.Errorf(model.NotFound, "the task has no running container")
}

// Usage implements nodelink.Task. Like "docker stats", it does not count inactive file cache.
func (c *Container) Usage(ctx context.Context) (nodelink.Usage, error) {
	r, err := c.Docker.ContainerStats(ctx, c.ID, client.ContainerStatsOptions{})
	if err != nil {
		return nodelink.Usage{}, err
	}
	defer r.Body.Close()
	var stats container.StatsResponse
	if err := json.NewDecoder(r.Body).Decode(&stats); err != nil {
		return nodelink.Usage{}, fmt.Errorf("read the container's statistics: %w", err)
	}
	if stats.Read.IsZero() {
		return nodelink.Usage{}, errors.New("the container has stopped")
	}
	memory := stats.MemoryStats
	cache := cmp.Or(memory.Stats["total_inactive_file"], memory.Stats["inactive_file"]) // cgroup v1, v2
	return nodelink.Usage{
		At: stats.Read, CPU: time.Duration(stats.CPUStats.CPUUsage.TotalUsage),
		Memory: memory.Usage - min(cache, memory.Usage), PIDs: stats.PidsStats.Current,
	}, nil
}

// Dial implements nodelink.Task. The host has no route into an overlay network, so it connects from
// the container's network namespace: to loopback, or else to one of the container's addresses.
func (c *Container) Dial(ctx context.Context, port uint32) (net.Conn, error) {
	return c.dial(ctx, port, netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback())
}

// DialOwnAddress is like Dial, but does not try the container's loopback.
func (c *Container) DialOwnAddress(ctx context.Context, port uint32) (net.Conn, error) {
	return c.dial(ctx, port)
}

// dial tries addrs, and then the container's own addresses.
func (c *Container) dial(ctx context.Context, port uint32, addrs ...netip.Addr) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	r, err := c.Docker.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil {
		return nil, err
	}
	pid, err := LocalPID(c.ID, r.Container.State.Pid)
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
	err = InNetwork(namespace, func() error {
		var first error
		for _, addr := range addrs {
			// With a single literal address, the dialer creates the socket on this thread.
			conn, err = new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(addr, uint16(port)).String())
			if err == nil {
				return nil
			}
			if first == nil {
				first = err
			}
		}
		return fmt.Errorf("connect to port %d: %w", port, first)
	})
	return conn, err
}

// InNetwork calls f on a thread that is in a network namespace.
func InNetwork(namespace netns.NsHandle, f func() error) error {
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

// LocalPID translates the engine's ID of one of the container's processes. The two differ if the
// engine has a PID namespace of its own. The cgroup proves that the process is the container's.
func LocalPID(containerID string, enginePID int) (int, error) {
	matches := func(p procfs.Proc) bool {
		groups, _ := p.Cgroups()
		if !slices.ContainsFunc(groups, func(g procfs.Cgroup) bool { return strings.Contains(g.Path, containerID) }) {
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
