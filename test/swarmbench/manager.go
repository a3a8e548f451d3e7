package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"skep/api"
)

// manager is a manager process under measurement.
type manager struct {
	child
	suite        *suite
	dir          string
	addr, socket string
	executor     string
	join         []string // join flags; empty for the first manager
	pool         pool
	control      api.ControlClient
}

// newManager starts swarmd with an empty state directory.
func (s *suite) newManager(ctx context.Context, executor string, join ...string) (*manager, error) {
	dir, err := os.MkdirTemp("", "swarmbench")
	if err != nil {
		return nil, err
	}
	w := &manager{suite: s, dir: dir, socket: filepath.Join(dir, "swarmd.sock"), executor: executor, join: join}
	if w.addr, err = freeAddr(); err == nil {
		err = w.start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return w, nil
}

// start starts swarmd and waits until it serves requests.
func (w *manager) start(ctx context.Context) (err error) {
	if w.child, err = start(ctx, w.socket, w.suite.swarmd, append([]string{
		"--state-dir", filepath.Join(w.dir, "state"), "--listen-control-api", w.socket,
		"--listen-remote-api", w.addr, "--executor", w.executor, "--log-level", "error",
	}, w.join...)...); err != nil {
		return err
	}
	if w.pool, err = dialSocket(w.socket, 1); err != nil {
		return err
	}
	w.control = api.NewControlClient(w.pool[0])
	return w.awaitServing(ctx)
}

// awaitServing polls until a request succeeds. The socket exists before a leader does.
func (w *manager) awaitServing(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		r, err := w.control.ListNodes(ctx, &api.ListNodesRequest{})
		switch {
		case err == nil && len(r.Nodes) == 0:
			return errors.New("check failed: the manager lists no nodes")
		case err == nil:
			return nil
		case sleep(ctx, 5*time.Millisecond) != nil:
			return fmt.Errorf("timed out waiting for the manager: %w", err)
		}
	}
}

// kill sends SIGKILL to the manager.
func (w *manager) kill() {
	w.pool.close()
	w.child.stop()
}

func (w *manager) close() {
	w.kill()
	removeTemporary(w.dir)
}
