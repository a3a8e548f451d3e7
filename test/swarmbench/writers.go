package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"skep/api"
)

// writers runs one sequential writer per manager. They run in a child process so
// that they do not queue behind the goroutines of reconnecting agents.
type writers struct {
	prefix string
	child  child
	read   sync.WaitGroup

	mu    sync.Mutex
	acked []ack
	names map[string]bool
}

// ack is one acknowledged write.
type ack struct{ began, at time.Time }

// writePause is the delay between a client's writes. It keeps the load low.
const writePause = 2 * time.Millisecond

func startWriters(ctx context.Context, t cluster) (*writers, error) {
	w := &writers{prefix: fmt.Sprintf("bench-%d-", time.Now().UnixNano()), names: map[string]bool{}}
	args := []string{"writers", "--prefix", w.prefix}
	for _, m := range t {
		args = append(args, m.socket)
	}
	output, out, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	w.child, err = startWithOutput(ctx, out, args...)
	_ = out.Close() // the child has its own descriptor
	if err != nil {
		return nil, errors.Join(err, output.Close())
	}
	w.read.Go(func() {
		defer output.Close()
		w.readAcks(output)
	})
	return w, nil
}

// readAcks records the child's output until the child exits.
func (w *writers) readAcks(output io.Reader) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var began, at int64
		var name string
		if _, err := fmt.Sscan(lines.Text(), &began, &at, &name); err != nil {
			return // killed in the middle of a line
		}
		w.mu.Lock()
		w.acked = append(w.acked, ack{time.Unix(0, began), time.Unix(0, at)})
		w.names[name] = true
		w.mu.Unlock()
	}
}

func writersCommand() *cobra.Command {
	var prefix string
	c := &cobra.Command{
		Use: "writers SOCKET...", Hidden: true, Short: "Write through each socket, and print when a write began, when it was acknowledged, and its name",
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, sockets []string) error {
			out := &syncWriter{Writer: c.OutOrStdout()}
			var all sync.WaitGroup
			for i, socket := range sockets {
				p, err := dialSocket(socket, 1)
				if err != nil {
					return err
				}
				defer p.close()
				all.Go(func() {
					for n := 0; sleep(c.Context(), writePause) == nil; n++ {
						writeOnce(c.Context(), p[0], fmt.Sprintf("%s%d-%d", prefix, i, n), out)
					}
				})
			}
			all.Wait()
			return nil
		},
	}
	c.Flags().StringVar(&prefix, "prefix", "bench-", "prefix of the config names")
	return c
}

// syncWriter serializes writes.
type syncWriter struct {
	mu sync.Mutex
	io.Writer
}

func (l *syncWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Writer.Write(p)
}

// writeOnce creates one config. A failed write is not retried, since it may have been applied.
func writeOnce(ctx context.Context, conn *grpc.ClientConn, name string, out io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	began := time.Now()
	if _, err := createConfig(ctx, api.NewControlClient(conn), name, smallPayload); err != nil {
		conn.ResetConnectBackoff() // the manager may have restarted
		return
	}
	fmt.Fprintf(out, "%d %d %s\n", began.UnixNano(), time.Now().UnixNano(), name)
}

func (w *writers) close() {
	w.child.stop()
	w.read.Wait()
}

// awaitAfter waits for a write that began after t and returns its acknowledgement time.
func (w *writers) awaitAfter(ctx context.Context, t time.Time) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		if at, ok := w.firstAfter(t); ok {
			return at, nil
		}
		if err := sleep(ctx, time.Millisecond); err != nil {
			return time.Time{}, errors.New("check failed: no write was acknowledged for a minute")
		}
	}
}

func (w *writers) firstAfter(t time.Time) (time.Time, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return firstAfter(w.acked, t)
}

func firstAfter(acked []ack, t time.Time) (time.Time, bool) {
	// acked is sorted by acknowledgement time.
	i, _ := slices.BinarySearchFunc(acked, t, func(a ack, t time.Time) int { return a.at.Compare(t) })
	for _, a := range acked[i:] {
		if a.began.After(t) {
			return a.at, true
		}
	}
	return time.Time{}, false
}

// longestGap returns the longest time without an acknowledgement in [from, to].
func (w *writers) longestGap(from, to time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return longestGap(w.acked, from, to)
}

func longestGap(acked []ack, from, to time.Time) time.Duration {
	last, longest := from, time.Duration(0)
	for _, a := range acked {
		if a.at.After(from) && a.at.Before(to) {
			last, longest = a.at, max(longest, a.at.Sub(last))
		}
	}
	return max(longest, to.Sub(last))
}

// check verifies that every acknowledged write is stored.
func (w *writers) check(ctx context.Context, control api.ControlClient) error {
	r, err := control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{NamePrefixes: []string{w.prefix}}})
	if err != nil {
		return err
	}
	stored := make(map[string]bool, len(r.Configs))
	for _, c := range r.Configs {
		stored[c.GetSpec().GetAnnotations().GetName()] = true
	}
	for name := range w.names {
		if !stored[name] {
			return fmt.Errorf("check failed: the write of %s was acknowledged and is lost", name)
		}
	}
	return nil
}
