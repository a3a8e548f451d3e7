package command

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/internal/sys/timespan"
)

// PairsFlag defines a repeatable KEY[=VALUE] flag. Unlike pflag's map flag it does not split at
// commas, which are common in routing rules.
func PairsFlag(set *pflag.FlagSet, name, short, usage string) *map[string]string {
	value := make(map[string]string)
	set.VarP(PairsValue(value), name, short, usage)
	return &value
}

// PairsValue is the value of a repeatable KEY[=VALUE] flag.
type PairsValue map[string]string

// Set adds one pair. A later value for a key replaces an earlier one.
func (p PairsValue) Set(text string) error {
	key, value, _ := strings.Cut(text, "=")
	if key == "" {
		return errors.New("no key")
	}
	p[key] = value
	return nil
}

// String returns "", so that the help shows no default.
func (PairsValue) String() string { return "" }

// Type returns the name by which usage errors recognize the flag.
func (PairsValue) Type() string { return "pairs" }

// DaysValue is the value of a duration flag that also accepts days.
type DaysValue struct{ pflag.Value }

// Set parses a duration that may include days, and passes it to the wrapped value.
func (v DaysValue) Set(text string) error {
	d, err := timespan.Parse(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

// AcceptDays lets the duration flags of c and its subcommands accept days.
func AcceptDays(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		if f.Value = (DaysValue{f.Value}); f.DefValue == "0s" {
			f.DefValue = "0" // otherwise the help shows it, because pflag no longer knows the type
		}
	})
	for _, sub := range c.Commands() {
		AcceptDays(sub)
	}
}

// ChangedExcept returns a flag that was set and is not among flags, or "" if there is none.
func ChangedExcept(c *cobra.Command, flags ...string) string {
	other := ""
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && !slices.Contains(flags, f.Name) {
			other = "--" + f.Name
		}
	})
	return other
}
