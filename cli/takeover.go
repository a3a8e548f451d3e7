package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// swarmdExitTimeout is how long swarmd gets to exit at the end of a revert.
const swarmdExitTimeout = time.Minute

// takeoverCall is the Finish or Revert method of skep.TakeoverClient.
type takeoverCall func(skep.TakeoverClient, context.Context, *skep.TakeoverRequest, ...grpc.CallOption) (grpc.ServerStreamingClient[skep.TakeoverProgress], error)

func newTakeoverCommand(a *app) *cobra.Command {
	return commandGroup("takeover", "Manage the takeover of a Docker swarm",
		newTakeoverStatusCommand(a),
		newTakeoverActionCommand(a, skep.TakeoverClient.Finish, "Skep manages the swarm.", &cobra.Command{
			Use: "finish", Short: "Replace the Docker managers with Skep's",
			Long: `Check that every node can reach Skep, demote the Docker managers, and restart the
tasks that mount a manager's Docker socket. Run it again to resume after an interruption.`,
		}),
		newTakeoverActionCommand(a, skep.TakeoverClient.Revert, "Docker manages the swarm.", &cobra.Command{
			Use: "revert", Short: "Hand the swarm back to Docker",
			Long: `Hand the swarm back to the managers' Docker Engines, with all changes made since the
takeover. swarmd exits on every manager. Run it again to resume after an interruption.`,
		}))
}

func newTakeoverStatusCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the phase, the managers and the next step", Args: arguments(0, 0),
		Example: "  swarmctl takeover status",
		RunE: func(c *cobra.Command, _ []string) error {
			conn, err := a.conn.dialNode()
			if err != nil {
				return err
			}
			r, err := skep.NewTakeoverClient(conn).Status(c.Context(), &skep.TakeoverStatusRequest{})
			if err != nil {
				return err
			}
			return inspect(a.console, r, func(s *summary) {
				s.line("Phase", title(r.Phase))
				var managers []string
				for _, m := range r.Managers {
					managers = append(managers, describeTakeoverManager(m))
				}
				s.lines("Manager", managers)
				if r.FaultTolerance < 0 {
					s.line("Fault tolerance", "no quorum")
				} else {
					s.linef("Fault tolerance", "can lose %d of %d", r.FaultTolerance, len(r.Managers))
				}
				s.line("Next step", r.NextStep)
			})
		},
	}
}

func describeTakeoverManager(m *skep.TakeoverManager) string {
	kind, reach := "Skep", "reachable"
	if m.Docker {
		kind = "Docker"
	}
	switch {
	case !m.Reachable:
		reach = "unreachable"
	case m.Leader:
		reach = "leader"
	}
	return fmt.Sprintf("%s (%s) at %s, %s", m.Hostname, kind, m.Addr, reach)
}

// newTakeoverActionCommand completes c: it prints the plan, asks for confirmation and runs call.
func newTakeoverActionCommand(a *app, call takeoverCall, done string, c *cobra.Command) *cobra.Command {
	c.Args, c.Example = arguments(0, 0), "  swarmctl takeover "+c.Use+" --yes"
	yes := c.Flags().BoolP("yes", "y", false, "Do not ask for confirmation")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := a.followTakeover(c.Context(), call, &skep.TakeoverRequest{DryRun: true}); err != nil {
			return err
		}
		if !*yes {
			if ok, err := confirm(a.In, a.Err, "Continue?"); err != nil || !ok {
				return errors.Join(errors.New("cancelled: confirm, or use --yes"), err)
			}
		}
		if err := a.followTakeover(c.Context(), call, &skep.TakeoverRequest{}); err != nil {
			return err
		}
		fmt.Fprintln(a.Out, done)
		return nil
	}
	return c
}

func (a *app) followTakeover(ctx context.Context, call takeoverCall, request *skep.TakeoverRequest) error {
	conn, err := a.conn.dialNode()
	if err != nil {
		return err
	}
	stream, err := call(skep.NewTakeoverClient(conn), ctx, request)
	if err != nil {
		return err
	}
	for exiting := false; ; {
		m, err := stream.Recv()
		switch {
		case err == nil:
			fmt.Fprintln(a.Out, escape.Line(m.Message))
			exiting = m.Exiting
		case ctx.Err() != nil:
			return exitf(ExitInterrupted, "interrupted; run the command again to resume")
		case exiting && status.Code(err) != codes.FailedPrecondition:
			return a.conn.awaitSwarmdExit(ctx)
		case errors.Is(err, io.EOF):
			return nil
		case status.Code(err) == codes.Unavailable && !request.DryRun:
			return exitf(ExitUnavailable, "%s\nCheck that swarmd is running, then run the command again to resume.", status.Convert(err).Message())
		default:
			return err
		}
	}
}

// awaitSwarmdExit waits until swarmd has exited.
func (c *connection) awaitSwarmdExit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, swarmdExitTimeout)
	defer cancel()
	for {
		if c.swarmdExited(ctx) {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return errors.New("swarmd did not exit cleanly: see its log and 'docker node ls'")
		}
	}
}

// swarmdExited reports whether swarmd has removed its control socket or, if it is remote, no longer
// accepts connections.
func (c *connection) swarmdExited(ctx context.Context) bool {
	if !c.remote {
		_, err := os.Stat(c.path)
		return errors.Is(err, os.ErrNotExist)
	}
	_, err := skep.NewLocalClient(c.grpc).Status(ctx, &skep.StatusRequest{})
	_, unreachable := state.DialFailure(status.Convert(err).Message())
	return unreachable
}
