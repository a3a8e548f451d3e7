package stackcmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/internal/sys/escape"
)

func newStackMoveCommand(a *command.App) *cobra.Command {
	var flags datacmd.DataMoveFlags
	c := &cobra.Command{
		Use: "move STACK", Short: "Move a stack with its volumes and folders to another node", Args: stackArguments(1),
		Long: `Move a stack to another node, with its volumes, its own folders such as ./data, and
its single services. Services with several replicas and no data stay spread. The files
that a project's containers have written outside their volumes move too.

The data is copied while the stack runs. The stack then stops until what has changed
is copied and verified, and starts on the new node. If anything fails before that, it
runs where it was. A stopped stack stays stopped. The old node keeps its copies.

A folder keeps its path. For a bind mount that is not below the project's folder, the
command changes nothing, and prints the steps that copy it.

The leader runs the move, so it continues if this command is interrupted.
'swarmctl volume moves' shows it, and 'swarmctl volume cancel-move STACK' ends it.`,
		Example: "  swarmctl stack move shop --to host-2",
		RunE: func(c *cobra.Command, args []string) error {
			node := flags.Request.To
			if node == "" {
				return command.UsageError(c, errors.New("name the node to move the stack to with --to"))
			}
			flags.Request.Stack = args[0]
			moved, err := datacmd.MoveData(c.Context(), a, &flags)
			if err == nil && !moved {
				fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Stack %s has nothing to move to %s.", args[0], node)))
			}
			return err
		},
	}
	c.Flags().StringVar(&flags.Request.To, "to", "", "The `NODE` to move the stack to")
	c.Flags().BoolVarP(&flags.Yes, "yes", "y", false, "Do not ask for confirmation")
	c.Flags().BoolVarP(&flags.Detach, "detach", "d", false, "Exit once the move has begun")
	return c
}
