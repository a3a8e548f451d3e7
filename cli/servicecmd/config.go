package servicecmd

import (
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/project/compose"
	"skep/model"
)

// NewConfigCommand returns "swarmctl config" and its subcommands.
func NewConfigCommand(a *command.App) *cobra.Command {
	name := func(c *api.Config) string { return c.GetSpec().GetAnnotations().GetName() }
	template := func(c *api.Config) string { return c.GetSpec().GetTemplating().GetName() }
	group := dataCommands[*api.Config]{
		kind: "config", short: "Manage configs; for Compose files, see 'stack config'", argument: "CONFIG",
		example: "  swarmctl config create site.conf ./site.conf\n  swarmctl config create node.conf ./node.conf.tmpl --template",
		finder:  command.ConfigFinder, name: name, labels: output.SpecLabels[*api.Config], maxSize: model.MaxConfigSize,
		create: func(ctx context.Context, control api.ControlClient, c content) (*api.Config, error) {
			r, err := control.CreateConfig(ctx, &api.CreateConfigRequest{Spec: &api.ConfigSpec{
				Annotations: c.annotations, Data: c.data, Templating: c.templating}})
			return r.GetConfig(), err
		},
		remove: func(ctx context.Context, control api.ControlClient, id string) error {
			_, err := control.RemoveConfig(ctx, &api.RemoveConfigRequest{ConfigId: id})
			return err
		},
		columns: []output.Column[*api.Config]{{Title: "ID", Value: (*api.Config).GetId}, {Title: "NAME", Value: name}, {Title: "TEMPLATE", Value: template}},
		created: func(c *api.Config) *timestamppb.Timestamp { return c.GetMeta().GetCreatedAt() },
		summarize: func(out *output.Summary, c *api.Config) {
			out.Line("ID", c.Id)
			out.Line("Name", name(c))
			out.Line("Template", cmp.Or(template(c), "none"))
			out.Labels("Label", c.GetSpec().GetAnnotations().GetLabels())
			out.Linef("Size", "%d bytes", len(c.GetSpec().GetData()))
		},
	}.command(a)
	run := group.RunE
	group.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 && compose.InProject(os.Environ()) { // a script would take the help for a successful validation
			return errors.New("nothing was checked: to validate and print the project, run 'swarmctl stack config --compose'; " +
				"for the swarm's configs, see 'swarmctl config --help'")
		}
		return run(c, args)
	}
	return group
}
