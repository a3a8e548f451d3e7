package main

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"skep/api"
)

func writesCommand() *cobra.Command {
	var sockets []string
	var clients int
	var seconds float64
	c := &cobra.Command{
		Use: "writes", Short: "Measure write throughput", Args: cobra.NoArgs,
		Long: "Create configs as fast as the manager acknowledges them. Several managers are\nmeasured in alternating short intervals, so that noise affects them equally.",
		RunE: func(c *cobra.Command, _ []string) error {
			l, err := newBaselines(c.Context())
			if err != nil {
				return err
			}
			defer l.close()
			calls, err := l.emptyCalls(clients)
			if err != nil {
				return err
			}
			defer calls.conns.close()
			workloads := []*workload{calls}
			var all []*writes
			for _, socket := range sockets {
				w, err := newWrites(socket, clients)
				if err != nil {
					return err
				}
				defer w.conns.close()
				all, workloads = append(all, w), append(workloads, &w.workload)
			}
			if err := interleave(c.Context(), clients, time.Duration(seconds*float64(time.Second)), workloads...); err != nil {
				return err
			}
			for i, w := range all {
				if err := w.check(c.Context(), w.conns[0]); err != nil {
					return err
				}
				r := w.result(clients).against(calls.rate())
				if len(sockets) > 1 {
					r.Params = sockets[i] + ", " + r.Params
				}
				if err := r.print(c.OutOrStdout(), c.ErrOrStderr()); err != nil {
					return err
				}
			}
			return nil
		},
	}
	c.Flags().StringArrayVarP(&sockets, "socket", "s", []string{".skep/swarmd.sock"}, "control socket of the manager; repeat to compare managers")
	c.Flags().IntVar(&clients, "clients", 64, "number of concurrent clients")
	c.Flags().Float64Var(&seconds, "seconds", 3, "duration of the measurement")
	return c
}

// writes is a workload that creates uniquely named objects.
type writes struct {
	workload
	prefix string // name prefix
	next   atomic.Int64
	count  func(ctx context.Context, conn *grpc.ClientConn, prefix string) (int, error)
}

func newWritesTo(socket string, clients int, write func(ctx context.Context, conn *grpc.ClientConn, name string) error) (*writes, error) {
	p, err := dialSocket(socket, clients)
	w := &writes{prefix: fmt.Sprintf("bench-%d-", time.Now().UnixNano())}
	w.workload = workload{conns: p, call: func(ctx context.Context, conn *grpc.ClientConn) error {
		return write(ctx, conn, w.prefix+strconv.FormatInt(w.next.Add(1), 10))
	}}
	return w, err
}

// newWrites returns a workload that creates configs.
func newWrites(socket string, clients int) (*writes, error) {
	w, err := newWritesTo(socket, clients, write)
	w.count = countConfigs
	return w, err
}

func (w *writes) result(clients int) result {
	return result{Bench: "writes", Params: fmt.Sprintf("clients=%d", clients), Value: w.rate(), Unit: "writes/s",
		Detail: w.calls.String(), Check: "every acknowledged config is listed"}
}

// check verifies that every acknowledged write is stored.
func (w *writes) check(ctx context.Context, conn *grpc.ClientConn) error {
	stored, err := w.count(ctx, conn, w.prefix)
	if err == nil && stored != w.completed {
		err = fmt.Errorf("check failed: %d writes were acknowledged, %d are stored", w.completed, stored)
	}
	return err
}

func countConfigs(ctx context.Context, conn *grpc.ClientConn, prefix string) (int, error) {
	r, err := api.NewControlClient(conn).ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{NamePrefixes: []string{prefix}}})
	return len(r.GetConfigs()), err
}

// smallPayload is the data of a benchmark config.
const smallPayload = "a few bytes"

func write(ctx context.Context, conn *grpc.ClientConn, name string) error {
	_, err := createConfig(ctx, api.NewControlClient(conn), name, smallPayload)
	return err
}

func createConfig(ctx context.Context, control api.ControlClient, name, data string) (*api.Config, error) {
	r, err := control.CreateConfig(ctx, &api.CreateConfigRequest{Spec: &api.ConfigSpec{Annotations: &api.Annotations{Name: name}, Data: []byte(data)}})
	if err != nil {
		return nil, fmt.Errorf("create a config: %w", err)
	}
	return r.Config, nil
}
