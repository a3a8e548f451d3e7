package servicecmd

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/engine/nodelink"
	"skep/internal/sys/escape"
)

func newServiceForwardCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use:   "port-forward SERVICE[.SLOT] [LOCAL:]PORT",
		Short: "Forward a local port to a task",
		Long: `Listen on 127.0.0.1 and forward each TCP connection to a port of a running task, until
interrupted. The port need not be published. LOCAL defaults to PORT; 0 picks a free port.

Each connection goes to a task that runs at that moment, so the forward survives a deploy.`,
		Example: "  swarmctl service port-forward db 5432\n  swarmctl service port-forward web.2 8080:80",
		Args:    command.Arguments(2, 2),
		RunE: func(c *cobra.Command, args []string) error {
			local, port, err := parseForward(args[1])
			if err != nil {
				return command.UsageError(c, err)
			}
			client, selector, err := tunnelTo(c.Context(), a.Conn, args[0])
			if err != nil {
				return err
			}
			check := &skep.ForwardRequest{Task: selector, Port: uint32(port), Check: true}
			if _, err := nodelink.Forward(c.Context(), client, check); err != nil {
				return err
			}
			listener, err := new(net.ListenConfig).Listen(c.Context(), "tcp", fmt.Sprintf("127.0.0.1:%d", local))
			if err != nil {
				return fmt.Errorf("%w: choose another local port, or 0:%d for a free one", err, port)
			}
			fmt.Fprintf(a.Out, "Forwarding %s to port %d of %s\n", listener.Addr(), port, escape.Line(args[0]))
			return forward(c.Context(), a, listener, client, &skep.ForwardRequest{Task: selector, Port: uint32(port)})
		},
	}
}

// parseForward parses [LOCAL:]PORT.
func parseForward(text string) (local, port uint64, err error) {
	localText, portText, both := strings.Cut(text, ":")
	if !both {
		portText = localText
	}
	local, localErr := strconv.ParseUint(localText, 10, 16)
	port, err = strconv.ParseUint(portText, 10, 16)
	if localErr != nil || err != nil || port == 0 {
		return 0, 0, fmt.Errorf("%q is not [LOCAL:]PORT, such as 5432 or 8080:80", text)
	}
	return local, port, nil
}

// forward serves listener until ctx is done. A connection that fails does not affect the others.
func forward(
	ctx context.Context, a *command.App, listener net.Listener, client skep.TunnelClient, request *skep.ForwardRequest,
) error {
	var connections sync.WaitGroup
	defer connections.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	var printing sync.Mutex
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil && err != nil {
			return nil // interrupting is how this command ends
		} else if err != nil {
			return err
		}
		connections.Go(func() {
			if err := forwardConnection(ctx, conn, client, request); err != nil && ctx.Err() == nil {
				printing.Lock()
				defer printing.Unlock()
				a.Warn(fmt.Sprintf("connection from %s: %s", conn.RemoteAddr(), a.Conn.ErrorText(err)))
			}
		})
	}
}

// forwardConnection carries one connection, and resets it on failure.
func forwardConnection(ctx context.Context, conn net.Conn, client skep.TunnelClient, r *skep.ForwardRequest) error {
	var feeder sync.WaitGroup
	defer feeder.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	keep := context.AfterFunc(ctx, func() { nodelink.Reset(conn) })
	session, err := nodelink.Forward(ctx, client, r)
	if err != nil {
		return err
	}
	feeder.Go(func() {
		if err := session.Feed(conn); err != nil {
			cancel(err)
		}
	})
	if _, err := session.Wait(conn, io.Discard); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	}
	keep()
	_ = conn.Close()
	return nil
}
