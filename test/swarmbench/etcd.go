package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// etcdRatio returns the write rate relative to etcd's, or nil if etcd was not run.
func etcdRatio(where string, clients int, mine, others *writes) []result {
	if others == nil {
		return nil
	}
	times := mine.rate() / others.rate()
	return []result{{Params: fmt.Sprintf("%sclients=%d, beside etcd", where, clients), Value: times, Unit: "×", Ratio: times,
		Detail: fmt.Sprintf("etcd: %.0f writes/s", others.rate())}}
}

// etcd is an etcd cluster without TLS that serves clients on unix sockets.
type etcd struct {
	dir     string
	sockets []string
	members []child
}

// newEtcd starts n members and waits until they accept a write.
func newEtcd(ctx context.Context, program string, n int) (*etcd, error) {
	e := &etcd{}
	if err := e.start(ctx, program, n); err != nil {
		e.close()
		return nil, err
	}
	return e, nil
}

func (e *etcd) start(ctx context.Context, program string, n int) (err error) {
	if e.dir, err = os.MkdirTemp("", "swarmbench"); err != nil {
		return err
	}
	var peers, cluster []string
	for i := range n {
		addr, err := freeAddr()
		if err != nil {
			return err
		}
		peers = append(peers, "http://"+addr)
		cluster = append(cluster, fmt.Sprintf("m%d=http://%s", i, addr))
		// etcd takes a path for a host, and demands a port.
		e.sockets = append(e.sockets, filepath.Join(e.dir, fmt.Sprintf("m%d:0", i)))
	}
	for i := range n {
		client := fmt.Sprintf("unix://m%d:0", i)
		cmd := exec.CommandContext(ctx, program, "--name", fmt.Sprintf("m%d", i), "--data-dir", fmt.Sprintf("data%d", i),
			"--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
			"--initial-cluster", strings.Join(cluster, ","), "--logger", "zap", "--log-level", "fatal")
		cmd.Dir = e.dir
		m, err := launch(cmd)
		if err != nil {
			return err
		}
		e.members = append(e.members, m)
	}
	for _, socket := range e.sockets { // members listen only after they have formed a cluster
		if err := awaitSocket(ctx, socket, 20*time.Second); err != nil {
			return fmt.Errorf("etcd: %w", err)
		}
	}
	p, err := dialSocket(e.sockets[0], 1)
	if err != nil {
		return err
	}
	defer p.close()
	return put(ctx, p[0], "first", "") // blocks until a leader is elected
}

func (e *etcd) close() {
	for _, m := range e.members {
		m.stop()
	}
	removeTemporary(e.dir)
}

// newWrites returns a workload that puts keys through one member.
func (e *etcd) newWrites(clients int) (*writes, error) {
	w, err := newWritesTo(e.sockets[0], clients, func(ctx context.Context, conn *grpc.ClientConn, name string) error {
		return put(ctx, conn, name, smallPayload)
	})
	w.count = count
	return w, err
}

// Field numbers of etcd's requests.
const (
	etcdKey       protowire.Number = 1 // of PutRequest and RangeRequest
	etcdValue     protowire.Number = 2 // of PutRequest
	etcdRangeEnd  protowire.Number = 2 // of RangeRequest
	etcdCountOnly protowire.Number = 9 // of RangeRequest
	etcdCount     protowire.Number = 4 // of RangeResponse
)

func put(ctx context.Context, conn *grpc.ClientConn, key, value string) error {
	request := append(field(etcdKey, []byte(key)), field(etcdValue, []byte(value))...)
	var response []byte
	return conn.Invoke(ctx, "/etcdserverpb.KV/Put", &request, &response, grpc.ForceCodecV2(rawCodec{}))
}

// count returns how many keys begin with prefix.
func count(ctx context.Context, conn *grpc.ClientConn, prefix string) (int, error) {
	end := slices.Clone([]byte(prefix))
	end[len(end)-1]++
	request := protowire.AppendTag(nil, etcdKey, protowire.BytesType)
	request = protowire.AppendString(request, prefix)
	request = protowire.AppendTag(request, etcdRangeEnd, protowire.BytesType)
	request = protowire.AppendBytes(request, end)
	request = protowire.AppendTag(request, etcdCountOnly, protowire.VarintType)
	request = protowire.AppendVarint(request, 1)
	var response []byte
	if err := conn.Invoke(ctx, "/etcdserverpb.KV/Range", &request, &response, grpc.ForceCodecV2(rawCodec{})); err != nil {
		return 0, err
	}
	for len(response) > 0 {
		number, kind, n := protowire.ConsumeTag(response)
		if n < 0 {
			return 0, protowire.ParseError(n)
		}
		response = response[n:]
		if number == etcdCount && kind == protowire.VarintType {
			stored, n := protowire.ConsumeVarint(response)
			return int(stored), protowire.ParseError(n)
		}
		if n = protowire.ConsumeFieldValue(number, kind, response); n < 0 {
			return 0, protowire.ParseError(n)
		}
		response = response[n:]
	}
	return 0, nil // zero is not sent
}

// rawCodec passes encoded messages through unchanged.
type rawCodec struct{}

func (rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	b, ok := v.(*[]byte)
	if !ok {
		return nil, errors.New("message is not a *[]byte")
	}
	return mem.BufferSlice{mem.SliceBuffer(*b)}, nil
}

func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	b, ok := v.(*[]byte)
	if !ok {
		return errors.New("message is not a *[]byte")
	}
	*b = data.Materialize()
	return nil
}

func (rawCodec) Name() string { return "proto" }

// field encodes a length-delimited protobuf field.
func field(number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
}
