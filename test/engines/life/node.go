package life

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"skep/test/engines"
)

// node is a host with an engine and a swarmd that is paired with it.
type node struct {
	*engines.Engine
	swarm  *swarm
	join   []string // the flags with which swarmd joins the swarm
	swarmd *exec.Cmd
}

func (n *node) path(suffix string) string { return filepath.Join(n.swarm.dir, n.Name+suffix) }

func (n *node) controlSocket() string { return n.path(".sock") }

// startSwarmd starts swarmd in a process group of its own. It runs until killSwarmd.
func (n *node) startSwarmd(ctx context.Context) error {
	log, err := os.OpenFile(n.path(".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	args := []string{"--state-dir", n.path(".state"), "--listen-control-api", n.controlSocket(), "--engine", n.Socket}
	swarmd := n.Command(context.WithoutCancel(ctx), filepath.Join(n.swarm.bin, "swarmd"), append(args, n.join...)...)
	swarmd.Env = n.swarm.environment()
	swarmd.Stdout, swarmd.Stderr = log, log
	swarmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := swarmd.Start(); err != nil {
		return err
	}
	n.swarmd = swarmd
	return nil
}

// killSwarmd kills swarmd and its process group, even if it is frozen.
func (n *node) killSwarmd() error {
	if n.swarmd == nil {
		return nil
	}
	if err := syscall.Kill(-n.swarmd.Process.Pid, syscall.SIGKILL); err != nil {
		return err
	}
	_ = n.swarmd.Wait() // it was killed
	n.swarmd = nil
	return nil
}

// filter inserts or deletes the firewall rules that cut the node off from the others. Clients still reach it.
func (n *node) filter(ctx context.Context, action string) error {
	var peers []string
	for _, other := range n.swarm.nodesExcept(n) {
		peers = append(peers, other.Addr)
	}
	for chain, side := range map[string]string{"INPUT": "--source", "OUTPUT": "--destination"} {
		out, err := n.Command(ctx, "iptables", "--wait", action, chain, side, strings.Join(peers, ","), "--jump", "DROP").CombinedOutput()
		if err != nil {
			return fmt.Errorf("iptables on %s: %w: %s", n.Name, err, out)
		}
	}
	return nil
}
