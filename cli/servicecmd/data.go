package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
	"skep/model"
)

// dataCommands builds the commands shared by secrets and configs: immutable data created from a
// file.
type dataCommands[T output.Object] struct {
	kind, short string
	argument    string // placeholder in usage lines
	example     string // of the create command
	finder      func(api.ControlClient) command.Finder[T]
	create      func(ctx context.Context, control api.ControlClient, c content) (T, error)
	remove      func(ctx context.Context, control api.ControlClient, id string) error
	columns     []output.Column[T]
	created     func(T) *timestamppb.Timestamp
	summarize   func(*output.Summary, T)
	hasDriver   bool
	name        func(T) string
	labels      func(T) map[string]string
	maxSize     int
}

// content holds the spec fields of a new secret or config.
type content struct {
	annotations *api.Annotations
	data        []byte
	driver      *api.Driver // nil unless a plugin provides the data
	templating  *api.Driver // nil unless the data is a template
}

func (d dataCommands[T]) command(a *command.App) *cobra.Command {
	return command.NewGroup(d.kind, d.short, d.createCommand(a), d.listCommand(a), d.inspectCommand(a), d.removeCommand(a))
}

func (d dataCommands[T]) createCommand(a *command.App) *cobra.Command {
	var name, file, driver, templating string
	var template bool
	var labels *map[string]string
	c := &cobra.Command{
		Use: "create [NAME] [FILE|-]", Short: "Create a " + d.kind + " from a file or standard input", Args: command.Arguments(0, 2),
		Example: d.example,
		RunE: func(c *cobra.Command, args []string) error {
			name, rest, err := NameArg(name, args)
			if err != nil {
				return err
			}
			if len(rest) > 1 || len(rest) == 1 && file != "" {
				return fmt.Errorf("the content is given twice: choose one of FILE and --file")
			}
			if len(rest) == 1 {
				file = rest[0]
			}
			if driver != "" && file != "" {
				return fmt.Errorf("the content is given twice: driver %s provides it; omit either FILE or --driver", driver)
			}
			if template {
				templating = cmp.Or(templating, model.TemplateDriver)
			}
			var data []byte
			if driver == "" {
				if data, err = a.ReadInput(file, d.maxSize); err != nil {
					return err
				}
			}
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			created, err := d.create(c.Context(), control, content{
				annotations: &api.Annotations{Name: name, Labels: *labels},
				data:        data, driver: driverNamed(driver), templating: driverNamed(templating),
			})
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out, created.GetId())
			return nil
		},
	}
	c.Flags().StringVar(&name, "name", "", "`NAME`, if not given as an argument")
	c.Flags().StringVarP(&file, "file", "f", "", "Read the content from `FILE` (- for standard input)")
	labels = command.PairsFlag(c.Flags(), "label", "l", "Set a label `KEY=VALUE`")
	c.Flags().BoolVar(&template, "template", false, "Expand templates such as {{.Service.Name}} for each task")
	c.Flags().StringVar(&templating, "template-driver", "", "Template `DRIVER`; golang is the same as --template")
	if d.hasDriver {
		c.Flags().StringVarP(&driver, "driver", "d", "", "Secret `DRIVER`: a manager plugin that provides the content for each task")
	}
	return c
}

// driverNamed returns a driver reference, or nil if the name is empty.
func driverNamed(driver string) *api.Driver {
	if driver == "" {
		return nil
	}
	return &api.Driver{Name: driver}
}

// NameArg takes an object's name from --name or from the first argument.
func NameArg(flag string, args []string) (name string, rest []string, err error) {
	switch {
	case flag != "":
		return flag, args, nil
	case len(args) > 0:
		return args[0], args[1:], nil
	}
	return "", nil, fmt.Errorf("a name is missing: pass it as an argument or with --name")
}

func (d dataCommands[T]) listCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := output.CommonFilters(d.name, d.labels, nil)
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List " + d.kind + "s", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			items, err := d.finder(control).List(c.Context(), command.Query{})
			if err != nil {
				return err
			}
			slices.SortStableFunc(items, func(x, y T) int { return d.created(y).AsTime().Compare(d.created(x).AsTime()) })
			now := time.Now()
			created := func(v T) string { return output.Age(now, d.created(v)) }
			return output.List(a.Console, options, items, output.Listing[T]{
				Filters: supported, Labels: d.labels,
				Columns: append(d.columns, output.Column[T]{Title: "CREATED", Value: created}),
				Extra:   []output.Column[T]{{Title: "CREATED AT", Value: created}},
			})
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

func (d dataCommands[T]) inspectCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "inspect " + d.argument, Short: "Display details of a " + d.kind, Args: command.Arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			found, err := d.finder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			return output.Inspect(a.Console, found, func(s *output.Summary) { d.summarize(s, found) })
		},
	}
}

func (d dataCommands[T]) removeCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "rm " + d.argument + "…", Aliases: []string{"remove"}, Short: "Remove one or more " + d.kind + "s", Args: command.Arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			return command.ForEach(c.Context(), a, d.finder(control), args, func(v T) error {
				if err := d.remove(c.Context(), control, v.GetId()); err != nil {
					return err
				}
				fmt.Fprintln(a.Out, v.GetId())
				return nil
			})
		},
	}
}
