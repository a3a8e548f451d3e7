package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"skep/internal/sys/escape"
)

func newStackMoveCommand(a *app) *cobra.Command {
	var flags dataMoveFlags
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
			node := flags.request.To
			if node == "" {
				return usageError(c, errors.New("name the node to move the stack to with --to"))
			}
			flags.request.Stack = args[0]
			moved, err := a.moveData(c.Context(), &flags)
			if err == nil && !moved {
				fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Stack %s has nothing to move to %s.", args[0], node)))
			}
			return err
		},
	}
	c.Flags().StringVar(&flags.request.To, "to", "", "The `NODE` to move the stack to")
	c.Flags().BoolVarP(&flags.yes, "yes", "y", false, "Do not ask for confirmation")
	c.Flags().BoolVarP(&flags.detach, "detach", "d", false, "Exit once the move has begun")
	return c
}
