package main

import (
	"context"
	"errors"
	"os/exec"
	"slices"
	"time"
)

// writeBench interleaves writes to managers with the baselines and with etcd.
type writeBench struct {
	baselines *baselines
	etcd      *etcd // nil if none is installed
}

// newWriteBench starts the baseline servers and an etcd with one member per manager.
func newWriteBench(ctx context.Context, managers int) (c *writeBench, err error) {
	c = &writeBench{}
	if c.baselines, err = newBaselines(ctx); err != nil {
		return nil, err
	}
	if program, missing := exec.LookPath("etcd"); missing == nil {
		if c.etcd, err = newEtcd(ctx, program, managers); err != nil {
			c.baselines.close()
			return nil, err
		}
	}
	return c, nil
}

func (c *writeBench) close() {
	c.baselines.close()
	if c.etcd != nil {
		c.etcd.close()
	}
}

// writeSample holds the measurements for one number of clients.
type writeSample struct {
	clients int
	empty   *workload // calls that do nothing
	etcd    *writes   // nil if there is none
	writes  []*writes // in the order of the sockets
}

func (c *writeBench) measure(ctx context.Context, clients int, d time.Duration, sockets ...string) (s writeSample, err error) {
	s.clients = clients
	var workloads []*workload
	defer func() {
		for _, l := range workloads {
			l.conns.close()
		}
	}()
	s.empty, err = c.baselines.emptyCalls(clients)
	workloads = append(workloads, s.empty)
	for _, socket := range sockets {
		w, failed := newWrites(socket, clients)
		err = errors.Join(err, failed)
		s.writes, workloads = append(s.writes, w), append(workloads, &w.workload)
	}
	if c.etcd != nil {
		var failed error
		s.etcd, failed = c.etcd.newWrites(clients)
		err = errors.Join(err, failed)
		workloads = append(workloads, &s.etcd.workload)
	}
	if err != nil {
		return s, err
	}
	all := workloads
	if clients == 1 { // a single client is bound by disk latency
		all = append(slices.Clone(workloads), c.baselines.appends, c.baselines.durable)
	}
	if err := interleave(ctx, clients, d, all...); err != nil {
		return s, err
	}
	if s.etcd != nil {
		return s, s.etcd.check(ctx, s.etcd.conns[0])
	}
	return s, nil
}
