package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"skep/api"
)

// listOptions are the flags shared by the ls and ps commands.
type listOptions struct {
	quiet, noTrunc bool
	filters        []string
	format         string
}

// addListFlags defines the list flags on c, whose objects support the given filters.
func addListFlags[T any](c *cobra.Command, o *listOptions, supported filters[T]) {
	c.Flags().BoolVarP(&o.quiet, "quiet", "q", false, "Only display IDs")
	c.Flags().BoolVar(&o.noTrunc, "no-trunc", false, "Do not truncate output")
	c.Flags().StringArrayVarP(&o.filters, "filter", "f", nil, "Filter by `KEY=VALUE`: "+oneOf(sortedKeys(supported)))
	c.Flags().StringVar(&o.format, "format", "", "Format rows with a Go `TEMPLATE`, 'table TEMPLATE' or 'json'")
}

// listing describes how to list objects of one kind.
type listing[T any] struct {
	filters filters[T]
	columns []column[T]
	// extra are fields that --format offers in addition to the columns.
	extra  []column[T]
	labels func(T) map[string]string
}

// list filters items and prints them as IDs, JSON, a template or a table.
func list[T object](c *console, o listOptions, items []T, l listing[T]) error {
	items, err := l.filters.apply(o.filters, items)
	switch {
	case err != nil:
		return err
	case o.format != "" && (o.quiet || c.format == "json"):
		return errors.New("--format cannot be combined with --quiet or --output json")
	case o.quiet:
		for _, item := range items {
			fmt.Fprintln(c.Out, item.GetId())
		}
		return nil
	case c.format == "json":
		return writeJSONArray(c.Out, items)
	case o.format != "" && o.format != "table":
		return l.printTemplate(c.Out, o.format, items)
	case o.noTrunc || !isTerminal(c.Out):
		return writeTable(c.Out, tableCells(items, l.columns))
	}
	return rows(c, items, forTerminal(l.columns))
}

// annotated is an object whose spec has a name and labels.
type annotated[S annotatedSpec] interface {
	object
	GetSpec() S
}

type annotatedSpec interface{ GetAnnotations() *api.Annotations }

func specName[T annotated[S], S annotatedSpec](o T) string {
	return o.GetSpec().GetAnnotations().GetName()
}

func specLabels[T annotated[S], S annotatedSpec](o T) map[string]string {
	return o.GetSpec().GetAnnotations().GetLabels()
}
