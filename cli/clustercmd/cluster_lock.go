package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/sys/cleantext"
)

// unlockVariable is the environment variable that may hold the unlock key.
const unlockVariable = "SWARM_UNLOCK_KEY"

func newClusterUnlockKeyCommand(a *command.App) *cobra.Command {
	var quiet, rotate bool
	c := &cobra.Command{
		Use: "unlock-key [NAME]", Short: "Display or rotate the unlock key", Args: command.Arguments(0, 1),
		Long: `Display or rotate the unlock key.

After 'swarmctl cluster update --autolock', a manager needs this key to restart.
Do not store it on a manager's disk. A manager that was down during a rotation
still needs the previous key.`,
		Example: "  swarmctl cluster unlock-key\n  swarmctl cluster unlock-key -q --rotate > key",
	}
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "Only display the key")
	c.Flags().BoolVar(&rotate, "rotate", false, "Rotate the unlock key")
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		cluster, err := clusterFinder(control).Find(c.Context(), clusterArg(args))
		if err != nil {
			return err
		}
		if !cluster.GetSpec().GetEncryptionConfig().GetAutoLockManagers() {
			return errors.New("there is no unlock key: autolock is disabled; enable it with 'swarmctl cluster update --autolock'")
		}
		if rotate {
			_, err := updateCluster(c.Context(), control, cluster, proto.CloneOf(cluster.Spec), &api.KeyRotation{ManagerUnlockKey: true})
			if err != nil {
				return err
			}
		}
		return printUnlockKey(c.Context(), a, quiet)
	}
	return c
}

func printUnlockKey(ctx context.Context, a *command.App, quiet bool) error {
	conn, err := a.Conn.Dial()
	if err != nil {
		return err
	}
	r, err := api.NewCAClient(command.RetryingConn{ClientConnInterface: conn, Notices: a.Err}).GetUnlockKey(ctx, &api.GetUnlockKeyRequest{})
	if err != nil {
		return fmt.Errorf("read the unlock key: %w", err)
	}
	key, err := ca.UnlockKeyOf(r.UnlockKey)
	switch {
	case err != nil:
		return err
	case key.IsZero():
		return errors.New("there is no unlock key: autolock is disabled")
	case quiet:
		fmt.Fprintln(a.Out, key.Reveal())
		return nil
	}
	fmt.Fprintln(a.Out, "Unlock key:", key.Reveal())
	fmt.Fprintln(a.Err, "Store this key safely, not on a manager's disk. Managers need it to restart; see 'swarmctl cluster unlock --help'.")
	return nil
}

func newClusterUnlockCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use: "unlock", Short: "Unlock the local manager",
		Long: `Unlock the local manager and wait until it is running.

The key is read from $` + unlockVariable + `, a terminal prompt or standard input, in
that order. It is not accepted as an argument, which other users could see. To
get the key, run 'swarmctl cluster unlock-key' on a running manager.`,
		Example: "  swarmctl cluster unlock\n  swarmctl cluster unlock < key",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return errors.New("do not pass the key as an argument, where other users can see it: enter it at the prompt or on standard input")
			}
			return nil
		},
	}
	waiting.RegisterDetach(c.Flags())
	waiting.RegisterTimeout(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		local, err := a.Conn.Local()
		if err != nil {
			return err
		}
		// Check first, to avoid prompting for a key that is not needed.
		before, err := local.Status(c.Context(), &skep.StatusRequest{})
		if err != nil {
			return err
		}
		if before.State != skep.StatusResponse_LOCKED && before.State != skep.StatusResponse_UNKNOWN {
			return errors.New("this node is not locked: there is nothing to unlock")
		}
		key, err := readUnlockKey(a.Console, os.Getenv(unlockVariable))
		if err != nil {
			return err
		}
		if _, err := local.Unlock(c.Context(), &skep.UnlockRequest{UnlockKey: key}); err != nil || waiting.Detach {
			return err
		}
		return a.Poller.Await(c.Context(), command.Operation{
			Name: "manager", What: "the manager to start", See: "swarmctl cluster health", Flags: waiting,
			Poll: func(ctx context.Context) (output.Step, error) {
				r, err := local.Status(ctx, &skep.StatusRequest{})
				return startupStep(r), err
			},
		})
	}
	return c
}

// startupStep returns the startup progress of an unlocked node.
func startupStep(r *skep.StatusResponse) output.Step {
	switch r.GetState() {
	case skep.StatusResponse_RUNNING, skep.StatusResponse_UNKNOWN:
		return output.Step{Text: "unlocked", Reached: true}
	default:
		if r.GetMessage() != "" {
			return output.Step{Text: r.GetMessage()}
		}
		return output.Step{Text: "starting"}
	}
}

// readUnlockKey returns the key from env if that is set, and otherwise reads it from standard input.
func readUnlockKey(c *output.Console, env string) (string, error) {
	text := env
	if in, ok := c.In.(*os.File); text == "" && ok && term.IsTerminal(int(in.Fd())) {
		fmt.Fprint(c.Err, "Unlock key: ")
		typed, err := term.ReadPassword(int(in.Fd()))
		fmt.Fprintln(c.Err)
		if err != nil {
			return "", fmt.Errorf("read the unlock key: %w", err)
		}
		text = string(typed)
	} else if text == "" {
		const maxInput = 4 << 10
		read, err := io.ReadAll(io.LimitReader(c.In, maxInput))
		if err != nil {
			return "", fmt.Errorf("read the unlock key from standard input: %w", err)
		}
		text = string(read)
	}
	text = cleantext.Normalize(text)
	// Accept the whole line that unlock-key prints.
	text = strings.TrimSpace(strings.TrimPrefix(text, "Unlock key:"))
	if text == "" {
		return "", fmt.Errorf("no unlock key was given: enter it at the prompt, pass it on standard input, or set %s", unlockVariable)
	}
	key, err := ca.ParseUnlockKey(text)
	return key.Reveal(), err
}
