package servicecmd

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
	"skep/model"
)

// NewSecretCommand returns "swarmctl secret" and its subcommands.
func NewSecretCommand(a *command.App) *cobra.Command {
	name := func(s *api.Secret) string { return s.GetSpec().GetAnnotations().GetName() }
	driver := func(s *api.Secret) string { return s.GetSpec().GetDriver().GetName() }
	template := func(s *api.Secret) string { return s.GetSpec().GetTemplating().GetName() }
	return dataCommands[*api.Secret]{
		kind: "secret", short: "Manage secrets", argument: "SECRET", hasDriver: true,
		example: "  swarmctl secret create site.key ./site.key\n  printf hunter2 | swarmctl secret create password -",
		finder:  command.SecretFinder, name: name, labels: output.SpecLabels[*api.Secret], maxSize: model.MaxSecretSize,
		create: func(ctx context.Context, control api.ControlClient, c content) (*api.Secret, error) {
			spec := &api.SecretSpec{Annotations: c.annotations, Data: c.data, Driver: c.driver, Templating: c.templating}
			r, err := control.CreateSecret(ctx, &api.CreateSecretRequest{Spec: spec})
			if err == nil {
				a.Warn(model.SecretWarnings(spec)...)
			}
			return r.GetSecret(), err
		},
		remove: func(ctx context.Context, control api.ControlClient, id string) error {
			_, err := control.RemoveSecret(ctx, &api.RemoveSecretRequest{SecretId: id})
			return err
		},
		columns: []output.Column[*api.Secret]{
			{Title: "ID", Value: (*api.Secret).GetId}, {Title: "NAME", Value: name},
			{Title: "DRIVER", Value: driver}, {Title: "TEMPLATE", Value: template},
		},
		created: func(s *api.Secret) *timestamppb.Timestamp { return s.GetMeta().GetCreatedAt() },
		summarize: func(out *output.Summary, s *api.Secret) {
			out.Line("ID", s.Id)
			out.Line("Name", name(s))
			out.Line("Driver", cmp.Or(driver(s), "none"))
			out.Line("Template", cmp.Or(template(s), "none"))
			out.Labels("Label", s.GetSpec().GetAnnotations().GetLabels())
		},
	}.command(a)
}
