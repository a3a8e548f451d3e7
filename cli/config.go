package cli

import (
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/project/compose"
	"skep/model"
)

func newConfigCommand(a *app) *cobra.Command {
	name := func(c *api.Config) string { return c.GetSpec().GetAnnotations().GetName() }
	template := func(c *api.Config) string { return c.GetSpec().GetTemplating().GetName() }
	group := dataCommands[*api.Config]{
		kind: "config", short: "Manage configs; for Compose files, see 'stack config'", argument: "CONFIG",
		example: "  swarmctl config create site.conf ./site.conf\n  swarmctl config create node.conf ./node.conf.tmpl --template",
		finder:  configFinder, name: name, labels: specLabels[*api.Config], maxSize: model.MaxConfigSize,
		create: func(ctx context.Context, control api.ControlClient, c content) (*api.Config, error) {
			r, err := control.CreateConfig(ctx, &api.CreateConfigRequest{Spec: &api.ConfigSpec{
				Annotations: c.annotations, Data: c.data, Templating: c.templating}})
			return r.GetConfig(), err
		},
		remove: func(ctx context.Context, control api.ControlClient, id string) error {
			_, err := control.RemoveConfig(ctx, &api.RemoveConfigRequest{ConfigId: id})
			return err
		},
		columns: []column[*api.Config]{{"ID", (*api.Config).GetId}, {"NAME", name}, {"TEMPLATE", template}},
		created: func(c *api.Config) *timestamppb.Timestamp { return c.GetMeta().GetCreatedAt() },
		summarize: func(out *summary, c *api.Config) {
			out.line("ID", c.Id)
			out.line("Name", name(c))
			out.line("Template", cmp.Or(template(c), "none"))
			out.labels("Label", c.GetSpec().GetAnnotations().GetLabels())
			out.linef("Size", "%d bytes", len(c.GetSpec().GetData()))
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

func configFinder(control api.ControlClient) finder[*api.Config] {
	return finder[*api.Config]{
		kind: "config",
		name: func(c *api.Config) string { return c.GetSpec().GetAnnotations().GetName() },
		get: func(ctx context.Context, id string) (*api.Config, error) {
			r, err := control.GetConfig(ctx, &api.GetConfigRequest{ConfigId: id})
			return r.GetConfig(), err
		},
		list: func(ctx context.Context, q query) ([]*api.Config, error) {
			r, err := control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{
				Names: q.names, NamePrefixes: q.namePrefixes, IdPrefixes: q.idPrefixes}})
			return r.GetConfigs(), err
		},
	}
}
