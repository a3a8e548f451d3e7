package main

import (
	"context"
	"fmt"
	"net"
	"os"

	"skep/internal/testing/vaulttest"
)

// vault is a secret provider plugin that listens on the socket in its argument. A secret labeled
// "once" gets a different value for each task.
func vault() {
	listener, err := net.Listen("unix", os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	ctx, stop := interruptible()
	defer stop()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	_ = vaulttest.Serve(listener, func(asked vaulttest.Question) vaulttest.Answer {
		_, once := asked.SecretLabels["once"]
		switch {
		case asked.SecretName == "unknown":
			return vaulttest.Answer{Err: "there is no such key"}
		case once:
			return vaulttest.Answer{Value: fmt.Append(nil, "hush, ", asked.TaskName, "\n"), DoNotReuse: true}
		}
		return vaulttest.Answer{Value: fmt.Append(nil, "hush, ", asked.ServiceName, "\n")}
	})
}
