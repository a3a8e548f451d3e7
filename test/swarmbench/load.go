package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Clients share at most this many connections.
const maxConnections = 8

// pool is a few connections that many clients share.
type pool []*grpc.ClientConn

// socketCredentials returns TLS credentials if the server on a unix socket offers
// TLS. A stock manager requires it, so Skep is measured with it too.
func socketCredentials(path string) credentials.TransportCredentials {
	// File permissions protect the socket; there is no host name to verify.
	config := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "unix", path, config)
	if err != nil {
		return insecure.NewCredentials()
	}
	_ = conn.Close()
	return credentials.NewTLS(config)
}

func dialSocket(path string, clients int) (pool, error) {
	creds := socketCredentials(path)
	var p pool
	for range min(clients, maxConnections) {
		conn, err := grpc.NewClient("unix:"+path, grpc.WithTransportCredentials(creds),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
		if err != nil {
			p.close()
			return nil, fmt.Errorf("connect to %s: %w", path, err)
		}
		p = append(p, conn)
	}
	return p, nil
}

func (p pool) close() {
	for _, conn := range p {
		_ = conn.Close()
	}
}

// workload is a call that clients repeat in a closed loop, with its measurements.
type workload struct {
	conns pool
	call  func(ctx context.Context, conn *grpc.ClientConn) error

	calls     latencies     // calls completed within the measured intervals
	took      time.Duration // total length of the measured intervals
	completed int           // all successful calls, including warm-up
}

// rate returns completed calls per second.
func (l *workload) rate() float64 { return float64(len(l.calls)) / l.took.Seconds() }

const (
	interval = 250 * time.Millisecond
	// coolDown lets one server finish background work before the next is measured.
	coolDown = 50 * time.Millisecond
	// warmUp is the unmeasured time at the start of each interval.
	warmUp = 50 * time.Millisecond
)

// interleave runs each workload with n clients for a total of d. It alternates
// between them in short intervals, so that machine noise affects all equally.
func interleave(ctx context.Context, n int, d time.Duration, workloads ...*workload) error {
	order := slices.Clone(workloads)
	for took := time.Duration(0); took < d; took += interval {
		for _, l := range order {
			if err := sleep(ctx, coolDown); err != nil {
				return err
			}
			if err := l.runInterval(ctx, n); err != nil {
				return err
			}
		}
		order = append(order[1:], order[0]) // rotate the order
	}
	return nil
}

// runInterval measures one interval and waits for the calls in flight.
func (l *workload) runInterval(ctx context.Context, n int) error {
	var mu sync.Mutex
	var failed error
	var wait sync.WaitGroup
	from := time.Now().Add(warmUp)
	until := from.Add(interval)
	for i := range n {
		wait.Go(func() {
			var mine latencies
			var err error
			completed := 0
			for now := time.Now(); err == nil && ctx.Err() == nil && now.Before(until); {
				began := now
				err = l.call(ctx, l.conns[i%len(l.conns)])
				now = time.Now()
				if err == nil {
					completed++
				}
				if err == nil && now.After(from) && now.Before(until) {
					mine = append(mine, now.Sub(began))
				}
			}
			mu.Lock()
			defer mu.Unlock()
			l.calls = append(l.calls, mine...)
			l.completed += completed
			if failed == nil {
				failed = err
			}
		})
	}
	wait.Wait()
	l.took += interval
	if failed == nil {
		failed = ctx.Err()
	}
	return failed
}
