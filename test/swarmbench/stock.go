package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	docker "github.com/moby/moby/client"

	"skep/api"
)

// requireIsolatedNetwork fails unless loopback is the only active interface.
// A stock manager creates bridges, which would disturb an engine on the host.
func requireIsolatedNetwork() error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return err
	}
	for _, i := range interfaces {
		if i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp {
			return fmt.Errorf("interface %s is up, but dockerd must run in an empty network namespace; use 'make bench-compare'", i.Name)
		}
	}
	return nil
}

// newStockManager starts the dockerd in PATH and initializes a swarm on it.
func newStockManager(ctx context.Context) (*manager, error) {
	addr, err := freeAddr()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "swarmbench")
	if err != nil {
		return nil, err
	}
	m := &manager{dir: dir, addr: addr, socket: filepath.Join(dir, "exec", "swarm", "control.sock")}
	engine := filepath.Join(dir, "docker.sock")
	// A private /run hides the host's containerd. The PID namespace makes the
	// kernel kill dockerd's children with it.
	cmd := exec.CommandContext(ctx, "sh", "-ec", `mount -t proc proc /proc; mount -t tmpfs tmpfs /run; exec dockerd "$@" >log 2>&1`, "sh",
		"--data-root", filepath.Join(dir, "data"), "--exec-root", filepath.Join(dir, "exec"), "--host", "unix://"+engine,
		"--bridge", "none", "--iptables=false", "--log-level", "error")
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	if m.child, err = launch(cmd); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := m.initStockSwarm(ctx, engine); err != nil {
		log, _ := os.ReadFile(filepath.Join(dir, "log")) // only adds detail
		m.close()
		return nil, fmt.Errorf("start a stock manager: %w\n%s", err, log)
	}
	return m, nil
}

func (w *manager) initStockSwarm(ctx context.Context, socket string) error {
	if err := awaitSocket(ctx, socket, time.Minute); err != nil {
		return err
	}
	engine, err := docker.New(docker.WithHost("unix://" + socket))
	if err != nil {
		return err
	}
	defer func() { _ = engine.Close() }()
	if _, err := engine.SwarmInit(ctx, docker.SwarmInitOptions{ListenAddr: w.addr, AdvertiseAddr: w.addr}); err != nil {
		return err
	}
	if w.pool, err = dialSocket(w.socket, 1); err != nil {
		return err
	}
	w.control = api.NewControlClient(w.pool[0])
	return w.awaitServing(ctx)
}
