package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"skep/agent/exec/process"
	"skep/internal/backup/backupnode"
	"skep/internal/network/ipv6relay"
)

func main() {
	// The process executor re-executes this binary as the supervisor of each task.
	if process.IsShim() {
		os.Exit(process.ShimMain())
	}
	if backupnode.IsPauser() {
		os.Exit(backupnode.PauserMain())
	}
	if ipv6relay.IsRelay() {
		os.Exit(ipv6relay.Main())
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// Restore default signal handling, so that a second signal exits immediately.
	context.AfterFunc(ctx, stop)
	if err := command().ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}
