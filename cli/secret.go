package cli

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/model"
)

func newSecretCommand(a *app) *cobra.Command {
	name := func(s *api.Secret) string { return s.GetSpec().GetAnnotations().GetName() }
	driver := func(s *api.Secret) string { return s.GetSpec().GetDriver().GetName() }
	template := func(s *api.Secret) string { return s.GetSpec().GetTemplating().GetName() }
	return dataCommands[*api.Secret]{
		kind: "secret", short: "Manage secrets", argument: "SECRET", hasDriver: true,
		example: "  swarmctl secret create site.key ./site.key\n  printf hunter2 | swarmctl secret create password -",
		finder:  secretFinder, name: name, labels: specLabels[*api.Secret], maxSize: model.MaxSecretSize,
		create: func(ctx context.Context, control api.ControlClient, c content) (*api.Secret, error) {
			spec := &api.SecretSpec{Annotations: c.annotations, Data: c.data, Driver: c.driver, Templating: c.templating}
			r, err := control.CreateSecret(ctx, &api.CreateSecretRequest{Spec: spec})
			if err == nil {
				a.warn(model.SecretWarnings(spec)...)
			}
			return r.GetSecret(), err
		},
		remove: func(ctx context.Context, control api.ControlClient, id string) error {
			_, err := control.RemoveSecret(ctx, &api.RemoveSecretRequest{SecretId: id})
			return err
		},
		columns: []column[*api.Secret]{{"ID", (*api.Secret).GetId}, {"NAME", name}, {"DRIVER", driver}, {"TEMPLATE", template}},
		created: func(s *api.Secret) *timestamppb.Timestamp { return s.GetMeta().GetCreatedAt() },
		summarize: func(out *summary, s *api.Secret) {
			out.line("ID", s.Id)
			out.line("Name", name(s))
			out.line("Driver", cmp.Or(driver(s), "none"))
			out.line("Template", cmp.Or(template(s), "none"))
			out.labels("Label", s.GetSpec().GetAnnotations().GetLabels())
		},
	}.command(a)
}

func secretFinder(control api.ControlClient) finder[*api.Secret] {
	return finder[*api.Secret]{
		kind: "secret",
		name: func(s *api.Secret) string { return s.GetSpec().GetAnnotations().GetName() },
		get: func(ctx context.Context, id string) (*api.Secret, error) {
			r, err := control.GetSecret(ctx, &api.GetSecretRequest{SecretId: id})
			return r.GetSecret(), err
		},
		list: func(ctx context.Context, q query) ([]*api.Secret, error) {
			r, err := control.ListSecrets(ctx, &api.ListSecretsRequest{Filters: &api.ListSecretsRequest_Filters{
				Names: q.names, NamePrefixes: q.namePrefixes, IdPrefixes: q.idPrefixes}})
			return r.GetSecrets(), err
		},
	}
}
