package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/cli/command"
)

const connectionHelp = `swarmctl uses the first of: --socket, --server, --context, $SWARM_SOCKET,
$SWARM_HOST, $SWARM_CONTEXT, the current context, .skep/swarmd.sock in the
working directory (if you own it), and /var/run/swarmd.sock.`

// customizeHelp lists switches by their names alone, and ends the help of root with what applies to every command.
func customizeHelp(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		c.Flags().VisitAll(omitBooleanValues)
		help(c, args)
		if c == root {
			fmt.Fprintf(c.OutOrStdout(), "\n%s\n\n%s\n", connectionHelp, command.ExitHelp)
		}
	})
}

// omitBooleanValues keeps pflag from printing "[=true|false]" after a switch. The wrapper hides the method IsBoolFlag,
// which parsing does not need.
func omitBooleanValues(f *pflag.Flag) {
	if f.Value.Type() == "bool" {
		f.Value = struct{ pflag.Value }{f.Value}
	}
}

// helpSection is a heading in a command's help, with the names of the subcommands below it.
type helpSection struct{ title, commands string }

// helpSections returns the sections of the command with a name. What a Compose project needs comes first.
func helpSections(name string) []helpSection {
	return map[string][]helpSection{
		"swarmctl": {
			{"The project in this folder:", "up plan rollback status ps logs exec cp run stop start restart"},
			{"Stacks and their services:", "stack service job"},
			{"Data:", "backup volume"},
			{"Watch:", "ui notify events stats task"},
			{"Machines:", "cluster node proxy context image registry"},
			{"Access for others:", "user whoami audit"},
			{"Without a Compose file, or from Docker Swarm:", "config network secret takeover"},
		},
		"service": {
			{"Look inside:", "ls ps logs inspect explain exec run port-forward"},
			{"Change:", "restart scale rollback pause resume wait rm"},
			{"Without a Compose file, also for native processes:", "create update"},
		},
		"volume": {
			{"Local data:", "ls inspect claims"},
			{"Restore and move:", "restore restores cancel-restore move moves cancel-move"},
			{"After a move or a failure:", "confirm discard release"},
			{"Only for cluster volumes, which need a CSI driver:", "create update activate pause drain rm"},
		},
	}[name]
}

// groupCommands sorts the subcommands of c, and theirs, into the sections of the help. The others are listed last.
func groupCommands(c *cobra.Command) {
	for _, section := range helpSections(c.Name()) {
		c.AddGroup(&cobra.Group{ID: section.title, Title: section.title})
		for _, sub := range c.Commands() {
			if slices.Contains(strings.Fields(section.commands), sub.Name()) {
				sub.GroupID = section.title
				groupCommands(sub)
			}
		}
	}
}
