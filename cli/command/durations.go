package command

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/internal/sys/timespan"
)

// DaysValue is the value of a duration flag that also accepts days.
type DaysValue struct{ pflag.Value }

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
