package command

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/internal/sys/flagname"
)

// NewGroup returns a command that only holds subcommands.
func NewGroup(use, short string, subcommands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use: use, Short: short,
		Args: RejectUnknownCommand,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(subcommands...)
	return c
}

// RejectUnknownCommand fails on any argument and suggests similar subcommands.
func RejectUnknownCommand(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if advice := ComposeVerbAdvice(args[0]); advice != "" && !c.HasParent() {
		return fmt.Errorf("swarmctl has no %q: %s", args[0], advice)
	}
	c.SuggestionsMinimumDistance = flagname.MaxEditDistance
	err := fmt.Errorf("unknown command %q for %q", args[0], c.CommandPath())
	if intended := intendedCommand(c, args[0]); intended != "" {
		return fmt.Errorf("%w: did you mean %s?", err, intended)
	}
	if similar := c.SuggestionsFor(args[0]); len(similar) > 0 {
		err = fmt.Errorf("%w: did you mean %s?", err, strings.Join(similar, " or "))
	}
	return err
}

// Arguments validates the argument count. A negative maximum means no limit.
func Arguments(minimum, maximum int) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		switch {
		case len(args) < minimum && len(args) == 0:
			return errors.New("an argument is missing")
		case len(args) < minimum:
			return fmt.Errorf("expected %d arguments, got %d", minimum, len(args))
		case maximum >= 0 && len(args) > maximum:
			return fmt.Errorf("unexpected argument %q", args[maximum])
		}
		return nil
	}
}

// AddUsageHints makes usage errors of c and its subcommands point to the help.
func AddUsageHints(c *cobra.Command) {
	c.Flags().SortFlags = false
	c.SetFlagErrorFunc(UsageError)
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			if err := check(c, args); err != nil {
				return UsageError(c, err)
			}
			return nil
		}
	}
	for _, sub := range c.Commands() {
		AddUsageHints(sub)
	}
}

// expectedValue describes a flag's valid values, or returns "" to keep the parser's own error.
func expectedValue(flag *pflag.Flag) string {
	switch flag.Value.Type() {
	case "uint32", "uint64":
		return "a non-negative integer"
	case "int64", "float32":
		return "a number"
	case "duration":
		return "a duration, such as 30s or 5m"
	case "bool":
		return "true or false"
	case "pairs":
		return "KEY=VALUE"
	}
	return ""
}

// UsageError appends the usage of c to err.
func UsageError(c *cobra.Command, err error) error {
	if isTailSlip(c, err) {
		return errors.New(tailHint)
	}
	if explained := explainComposeFlag(c, err); explained != nil {
		return explained
	}
	if intendedCommand(c, c.Flags().Arg(0)) != "" { // the flag is one of that command
		err = RejectUnknownCommand(c, c.Flags().Args())
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		if wants := expectedValue(invalid.GetFlag()); wants != "" {
			err = fmt.Errorf("--%s: %q is not %s", invalid.GetFlag().Name, invalid.GetValue(), wants)
		}
	}
	err = flagname.Suggest(c.Flags(), err)
	if c.HasSubCommands() {
		return fmt.Errorf("%w\nSee '%s --help'", err, c.CommandPath())
	}
	return fmt.Errorf("%w\nUsage: %s\nSee '%s --help'", err, c.UseLine(), c.CommandPath())
}

// intendedCommand suggests what to run instead of a subcommand that c lacks but that people guess.
// It returns "" for any other name.
func intendedCommand(c *cobra.Command, name string) string {
	switch strings.TrimPrefix(c.CommandPath()+" "+name, "swarmctl ") {
	case "deploy":
		return "'swarmctl up'"
	case "init":
		return "'swarmctl cluster init USER@HOST'"
	case "upgrade":
		return "'swarmctl cluster upgrade'"
	case "dashboard":
		return "'swarmctl ui open'"
	case "restore", "backup restore":
		return "'swarmctl volume restore VOLUME', or for a lost swarm 'swarmctl cluster init USER@HOST --restore FILE'"
	}
	return ""
}
