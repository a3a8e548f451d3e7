package stackcmd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/docker/cli/opts"
	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/servicecmd"
	"skep/internal/state"
)

// commandFlags are the flags that exec and run share.
type commandFlags struct {
	project                 ProjectFlags
	env                     []string
	user, workdir           string
	interactive, tty, noTTY bool
}

func (f *commandFlags) register(c *cobra.Command) {
	set := c.Flags()
	set.SetInterspersed(false)
	set.StringArrayVarP(&f.env, "env", "e", nil, "Set a variable: `NAME=VALUE`, or NAME to pass your own")
	set.StringVarP(&f.user, "user", "u", "", "Run as `USER[:GROUP]`")
	set.StringVarP(&f.workdir, "workdir", "w", "", "Run in the directory `DIR`")
	set.BoolVarP(&f.noTTY, "no-tty", "T", false, "Use no terminal")
	set.BoolVarP(&f.tty, "tty", "t", true, "Use a terminal if input and output are one")
	set.BoolVarP(&f.interactive, "interactive", "i", true, "Pass standard input")
	f.project.register(c)
}

// streams chooses the input and terminal of a command. It does not pass /dev/null, because a task without input
// outlasts a lost connection.
func (f *commandFlags) streams(c *output.Console) *skep.TaskStreams {
	streams := &skep.TaskStreams{Stdin: f.interactive}
	in, isFile := c.In.(*os.File)
	if !isFile {
		return streams
	}
	input, _ := in.Stat()
	if null, _ := os.Stat(os.DevNull); os.SameFile(input, null) {
		streams.Stdin = false
	}
	wanted := f.tty && !f.noTTY
	if wanted && output.IsTerminal(in) && output.IsTerminal(c.Out) {
		streams.Terminal = servicecmd.TerminalSize(c)
	}
	return streams
}

// variables returns the values of --env, without the names that the user has not set.
func (f *commandFlags) variables() ([]string, error) {
	variables, err := command.ParseAll(f.env, opts.ValidateEnv)
	return slices.DeleteFunc(variables, func(v string) bool { return !strings.Contains(v, "=") }), err
}

// commandAfterService returns the command in the arguments of exec or run.
func commandAfterService(args []string) []string {
	if len(args) > 1 && args[1] == "--" {
		return args[2:]
	}
	return args[1:]
}

// NewExecCommand returns "swarmctl exec", which acts on a Compose project.
func NewExecCommand(a *command.App) *cobra.Command {
	var flags commandFlags
	var index uint32
	c := &cobra.Command{
		Use: "exec [flags] SERVICE COMMAND [ARG…]", Short: "Run a command in a running service", Args: command.Arguments(1, -1),
		Long: `Run a command in a running task. The exit status is the command's, or 125 if that
is unknown. In the image, --env needs the program env, and --workdir needs sh.`,
		Example: "  swarmctl exec web sh\n  swarmctl exec db psql shop <fix.sql",
	}
	c.Flags().Uint32Var(&index, "index", 0, "Use replica `N` instead of the first that runs")
	flags.register(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, argv := c.Context(), commandAfterService(args)
		if len(argv) == 0 {
			return command.UsageError(c, errors.New("expected a command after the service"))
		}
		variables, err := flags.variables()
		if err != nil {
			return command.UsageError(c, err)
		}
		// An older node would ignore new fields of the request, and run the command in the wrong place.
		if len(variables) > 0 {
			argv = slices.Concat([]string{"env", "--"}, variables, argv)
		}
		if flags.workdir != "" {
			argv = slices.Concat([]string{"sh", "-c", `cd -- "$1" && shift && exec "$@"`, "sh", flags.workdir}, argv)
		}
		_, services, err := ProjectServices(ctx, a, flags.project, args[0])
		if err != nil {
			return servicecmd.CommandResult(ctx, a, 0, err)
		}
		if state.StackStopped(services[0].Spec) {
			return servicecmd.CommandResult(ctx, a, 0, fmt.Errorf("service %s is stopped; 'swarmctl start %[1]s' starts it", args[0]))
		}
		target, streams := services[0].Id, flags.streams(a.Console)
		if index > 0 {
			target += fmt.Sprint(".", index)
		}
		command := &skep.ExecCommand{Argv: argv, User: flags.user, Stdin: streams.Stdin, Terminal: streams.Terminal}
		if command.Terminal != nil {
			command.Term = os.Getenv("TERM")
		}
		status, err := servicecmd.Exec(ctx, a, target, command)
		if servicecmd.IsMissingProgram(err) && flags.workdir != "" {
			err = fmt.Errorf("leave out --workdir, which needs sh: %w", err)
		} else if servicecmd.IsMissingProgram(err) && len(variables) > 0 {
			err = fmt.Errorf("leave out --env, which needs the program env: %w", err)
		}
		return servicecmd.CommandResult(ctx, a, status, err)
	}
	return c
}
