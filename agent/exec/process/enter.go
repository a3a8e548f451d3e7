package process

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/prometheus/procfs"

	"skep/internal/engine/nodelink"
	"skep/model"
)

var _ nodelink.Task = (*controller)(nil)

// running returns the task's instance and resources, or an error unless its process runs.
func (c *controller) running() (*instance, allocation, error) {
	var held allocation
	i, err := c.executor.find(c.id())
	if err != nil {
		return nil, held, err
	}
	if i == nil || i.hasExited() {
		return nil, held, model.Errorf(model.NotFound, "the task's process is not running")
	}
	_, err = c.dir.read(allocationFile, &held)
	return i, held, err
}

// Dial implements nodelink.Task. A published target port stands for the host port that it was given.
func (c *controller) Dial(ctx context.Context, port uint32) (net.Conn, error) {
	_, held, err := c.running()
	if err != nil {
		return nil, err
	}
	task, _ := c.current()
	conn, err := dialLoopback(ctx, portOf(port, withHostPorts(model.HostPorts(task), held.Ports)))
	if err != nil {
		return nil, fmt.Errorf("connect to port %d: %w", port, err)
	}
	return conn, nil
}

// Usage implements nodelink.Task. It adds up the descendants of the shim, because only a task with
// limits has a cgroup.
func (c *controller) Usage(context.Context) (nodelink.Usage, error) {
	i, _, err := c.running()
	if err != nil {
		return nodelink.Usage{}, err
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return nodelink.Usage{}, err
	}
	usage, children := nodelink.Usage{At: time.Now()}, map[int][]procfs.ProcStat{}
	for _, p := range all {
		if s, err := p.Stat(); err == nil {
			children[s.PPID] = append(children[s.PPID], s)
		}
	}
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every supported architecture
	for queue := children[i.run.Shim.Pid]; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		usage.CPU += tick * time.Duration(int(s.UTime+s.STime)+s.CUTime+s.CSTime)
		usage.Memory += uint64(s.RSS * os.Getpagesize())
		usage.PIDs += uint64(s.NumThreads)
		queue = append(queue, children[s.PID]...)
		delete(children, s.PID) // a PID that was reused during the scan could form a cycle
	}
	return usage, nil
}
