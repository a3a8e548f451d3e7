package output

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"skep/internal/sys/escape"
)

// ListOptions are the flags shared by the ls and ps commands.
type ListOptions struct {
	Quiet, NoTrunc bool
	Filters        []string
	Format         string
}

// AddListFlags defines the list flags on c, whose objects support the given filters.
func AddListFlags[T any](c *cobra.Command, o *ListOptions, supported Filters[T]) {
	c.Flags().BoolVarP(&o.Quiet, "quiet", "q", false, "Only display IDs")
	c.Flags().BoolVar(&o.NoTrunc, "no-trunc", false, "Do not truncate output")
	c.Flags().StringArrayVarP(&o.Filters, "filter", "f", nil, "Filter by `KEY=VALUE`: "+OneOf(SortedKeys(supported)))
	c.Flags().StringVar(&o.Format, "format", "", "Format rows with a Go `TEMPLATE`, 'table TEMPLATE' or 'json'")
}

// Listing describes how to list objects of one kind.
type Listing[T any] struct {
	Filters Filters[T]
	Columns []Column[T]
	// Extra are fields that --format offers in addition to the columns.
	Extra  []Column[T]
	Labels func(T) map[string]string
}

// List filters items and prints them as IDs, JSON, a template or a table.
func List[T Object](c *Console, o ListOptions, items []T, l Listing[T]) error {
	items, err := l.Filters.Apply(o.Filters, items)
	switch {
	case err != nil:
		return err
	case o.Format != "" && (o.Quiet || c.Format == "json"):
		return errors.New("--format cannot be combined with --quiet or --output json")
	case o.Quiet:
		for _, item := range items {
			fmt.Fprintln(c.Out, item.GetId())
		}
		return nil
	case c.Format == "json":
		return WriteJSONArray(c.Out, items)
	case o.Format != "" && o.Format != "table":
		return l.printTemplate(c.Out, o.Format, items)
	case o.NoTrunc || !IsTerminal(c.Out):
		return writeTable(c.Out, tableCells(items, l.Columns))
	}
	return PrintTable(c, items, forTerminal(l.Columns))
}

// Truncate shortens text to fit a table column, unless --no-trunc is set.
func (o ListOptions) Truncate(text string) string {
	const maximum = 40
	if r := []rune(escape.Line(text)); len(r) > maximum && !o.NoTrunc {
		return string(r[:maximum-1]) + "…"
	}
	return text
}
