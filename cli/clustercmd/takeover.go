package clustercmd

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
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// swarmdExitTimeout is how long swarmd gets to exit at the end of a revert.
const swarmdExitTimeout = time.Minute

// takeoverCall is the Finish or Revert method of skep.TakeoverClient.
type takeoverCall func(skep.TakeoverClient, context.Context, *skep.TakeoverRequest, ...grpc.CallOption) (grpc.ServerStreamingClient[skep.TakeoverProgress], error)

// NewTakeoverCommand returns "swarmctl takeover" and its subcommands.
func NewTakeoverCommand(a *command.App) *cobra.Command {
	return command.NewGroup("takeover", "Manage the takeover of a Docker swarm",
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

func newTakeoverStatusCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the phase, the managers and the next step", Args: command.Arguments(0, 0),
		Example: "  swarmctl takeover status",
		RunE: func(c *cobra.Command, _ []string) error {
			conn, err := a.Conn.DialNode()
			if err != nil {
				return err
			}
			r, err := skep.NewTakeoverClient(conn).Status(c.Context(), &skep.TakeoverStatusRequest{})
			if err != nil {
				return err
			}
			return output.Inspect(a.Console, r, func(s *output.Summary) {
				s.Line("Phase", output.EnumTitle(r.Phase))
				var managers []string
				for _, m := range r.Managers {
					managers = append(managers, describeTakeoverManager(m))
				}
				s.Lines("Manager", managers)
				if r.FaultTolerance < 0 {
					s.Line("Fault tolerance", "no quorum")
				} else {
					s.Linef("Fault tolerance", "can lose %d of %d", r.FaultTolerance, len(r.Managers))
				}
				s.Line("Next step", r.NextStep)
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
func newTakeoverActionCommand(a *command.App, call takeoverCall, done string, c *cobra.Command) *cobra.Command {
	c.Args, c.Example = command.Arguments(0, 0), "  swarmctl takeover "+c.Use+" --yes"
	yes := c.Flags().BoolP("yes", "y", false, "Do not ask for confirmation")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := followTakeover(c.Context(), a, call, &skep.TakeoverRequest{DryRun: true}); err != nil {
			return err
		}
		if !*yes {
			if ok, err := command.Confirm(a.In, a.Err, "Continue?"); err != nil || !ok {
				return errors.Join(errors.New("cancelled: confirm, or use --yes"), err)
			}
		}
		if err := followTakeover(c.Context(), a, call, &skep.TakeoverRequest{}); err != nil {
			return err
		}
		fmt.Fprintln(a.Out, done)
		return nil
	}
	return c
}

func followTakeover(ctx context.Context, a *command.App, call takeoverCall, request *skep.TakeoverRequest) error {
	conn, err := a.Conn.DialNode()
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
			return command.Exitf(command.ExitInterrupted, "interrupted; run the command again to resume")
		case exiting && status.Code(err) != codes.FailedPrecondition:
			return awaitSwarmdExit(ctx, a.Conn)
		case errors.Is(err, io.EOF):
			return nil
		case status.Code(err) == codes.Unavailable && !request.DryRun:
			return command.Exitf(command.ExitUnavailable, "%s\nCheck that swarmd is running, then run the command again to resume.",
				status.Convert(err).Message())
		default:
			return err
		}
	}
}

// awaitSwarmdExit waits until swarmd has exited.
func awaitSwarmdExit(ctx context.Context, c *command.Connection) error {
	ctx, cancel := context.WithTimeout(ctx, swarmdExitTimeout)
	defer cancel()
	for {
		if swarmdExited(ctx, c) {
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
func swarmdExited(ctx context.Context, c *command.Connection) bool {
	if !c.Remote {
		_, err := os.Stat(c.Path)
		return errors.Is(err, os.ErrNotExist)
	}
	_, err := skep.NewLocalClient(c.GRPC).Status(ctx, &skep.StatusRequest{})
	_, unreachable := state.DialFailure(status.Convert(err).Message())
	return unreachable
}
