package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"skep/api"
)

func echoCommand() *cobra.Command {
	var seconds float64
	c := &cobra.Command{
		Use: "echo", Short: "Measure this machine's baselines: fdatasync and empty gRPC calls", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			l, err := newBaselines(c.Context())
			if err != nil {
				return err
			}
			defer l.close()
			d := time.Duration(seconds * float64(time.Second))
			for _, n := range []int{1, 64, 512} {
				calls, err := l.emptyCalls(n)
				if err != nil {
					return err
				}
				defer calls.conns.close()
				workloads := []*workload{calls}
				if n == 1 {
					workloads = append(workloads, l.appends, l.durable)
				}
				if err := interleave(c.Context(), n, d, workloads...); err != nil {
					return err
				}
				results := []result{{Params: fmt.Sprintf("empty calls, clients=%d", n), Value: calls.rate(), Unit: "calls/s", Detail: calls.calls.String()}}
				if n == 1 {
					results = append(results,
						result{Params: "fdatasync", Value: milliseconds(l.appends.calls.percentile(0.5)), Unit: "ms"},
						result{Params: "a call that syncs, clients=1, p50", Value: milliseconds(l.durable.calls.percentile(0.5)), Unit: "ms"})
				}
				for _, r := range results {
					r.Bench, r.Check = "echo", "every call was answered"
					if err := r.print(c.OutOrStdout(), c.ErrOrStderr()); err != nil {
						return err
					}
				}
			}
			return nil
		},
	}
	c.Flags().Float64Var(&seconds, "seconds", 2, "how long each measurement takes")
	return c
}

// baselines are minimal workloads that show what the machine itself can do.
type baselines struct {
	dir     string
	file    *syncedFile
	servers []child
	// appends are small appends with fdatasync, by one client.
	appends *workload
	// durable are calls by one client that return after an fdatasync. They are slower
	// than an append plus an empty call, because the disk and CPU idle between calls.
	durable *workload
}

func newBaselines(ctx context.Context) (*baselines, error) {
	l := &baselines{}
	if err := l.start(ctx); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

func (l *baselines) start(ctx context.Context) (err error) {
	if l.dir, err = os.MkdirTemp("", "swarmbench"); err != nil {
		return err
	}
	if l.file, err = newSyncedFile(filepath.Join(l.dir, "sync")); err != nil {
		return err
	}
	l.appends = &workload{conns: pool{nil}, call: func(context.Context, *grpc.ClientConn) error { return l.file.append() }}
	for socket, args := range map[string][]string{l.socket("echo"): nil, l.socket("durable"): {"--log", filepath.Join(l.dir, "log")}} {
		server, err := startSelf(ctx, socket, append([]string{"echo-server", "--socket", socket}, args...)...)
		if err != nil {
			return err
		}
		l.servers = append(l.servers, server)
	}
	l.durable, err = emptyCalls(l.socket("durable"), 1)
	return err
}

func (l *baselines) socket(name string) string { return filepath.Join(l.dir, name+".sock") }

// emptyCalls are calls between two processes that do nothing.
func (l *baselines) emptyCalls(clients int) (*workload, error) {
	return emptyCalls(l.socket("echo"), clients)
}

func emptyCalls(socket string, clients int) (*workload, error) {
	p, err := dialSocket(socket, clients)
	return &workload{conns: p, call: func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := api.NewHealthClient(conn).Check(ctx, &api.HealthCheckRequest{})
		return err
	}}, err
}

func (l *baselines) close() {
	if l.durable != nil {
		l.durable.conns.close()
	}
	for _, s := range l.servers {
		s.stop()
	}
	if l.file != nil {
		_ = l.file.Close() // scratch data
	}
	removeTemporary(l.dir)
}

// removeTemporary removes a directory that was made for one measurement.
func removeTemporary(dir string) {
	_ = os.RemoveAll(dir) // best effort
}

// syncedFile imitates a preallocated write-ahead log.
type syncedFile struct {
	*os.File
	mu     sync.Mutex
	end    int64
	record [512]byte
}

// syncedBytes is the preallocated size. Writes wrap around at the end.
const syncedBytes = 16 << 20

func newSyncedFile(name string) (*syncedFile, error) {
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	zeros := make([]byte, 1<<20)
	for off := int64(0); off < syncedBytes; off += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros, off); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	if err := f.Sync(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &syncedFile{File: f, record: [512]byte{1}}, nil
}

// append returns when a record is on the disk.
func (s *syncedFile) append() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.WriteAt(s.record[:], s.end); err != nil {
		return err
	}
	s.end = (s.end + int64(len(s.record))) % syncedBytes
	return unix.Fdatasync(int(s.Fd()))
}
