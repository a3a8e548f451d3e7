package stackcmd

import (
	"os"
	"strings"

	"github.com/spf13/cobra"

	"skep/internal/project/compose"
)

// withProjectName lets a command do without its argument STACK in the folder of a Compose project.
func withProjectName(c *cobra.Command) *cobra.Command {
	verb, argument, _ := strings.Cut(c.Use, " ")
	c.Use = verb + " [" + argument + "]"
	check, run, name := c.Args, c.RunE, ""
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			if name = compose.ProjectName(compose.Options{Env: os.Environ()}); name != "" {
				return nil
			}
		}
		return check(c, args)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			args = []string{name}
		}
		return run(c, args)
	}
	return c
}
