package controlapi

import (
	"context"
	"iter"
	"slices"

	"skep/api"
	"skep/model"
	"skep/store"
)

// CreateSecret stores a secret, whose value is its data or comes from a driver. The
// response omits the data.
func (s *Server) CreateSecret(ctx context.Context, r *api.CreateSecretRequest) (*api.CreateSecretResponse, error) {
	if err := model.CheckSecret(r.GetSpec()); err != nil {
		return nil, err
	}
	if driver := r.GetSpec().GetDriver(); driver != nil {
		if err := s.checkDriver(ctx, driver.GetName()); err != nil {
			return nil, err
		}
	}
	secret := &api.Secret{Id: s.newID(), Spec: r.GetSpec()}
	if err := create(ctx, s, func(*store.Tx) (store.Object, error) { return secret, nil }); err != nil {
		return nil, err
	}
	return &api.CreateSecretResponse{Secret: model.RedactSecret(secret)}, nil
}

// GetSecret returns a secret without its data.
func (s *Server) GetSecret(_ context.Context, r *api.GetSecretRequest) (*api.GetSecretResponse, error) {
	secret, err := find[*api.Secret](s.store.Read(), r.GetSecretId())
	if err != nil {
		return nil, err
	}
	return &api.GetSecretResponse{Secret: model.RedactSecret(secret)}, nil
}

// ListSecrets returns the secrets that match the filters, without their data. Internal
// secrets are not listed.
func (s *Server) ListSecrets(_ context.Context, r *api.ListSecretsRequest) (*api.ListSecretsResponse, error) {
	secrets := list(s.store.Read().Secrets.All(), func(o *api.Secret) bool {
		a := o.GetSpec().GetAnnotations()
		return !o.GetInternal() && matchAny(r.GetFilters(), o.GetId(), a.GetName(), a.GetLabels())
	})
	for i, o := range secrets {
		secrets[i] = model.RedactSecret(o)
	}
	return &api.ListSecretsResponse{Secrets: secrets}, nil
}

// UpdateSecret updates the labels of a secret. All other fields are immutable.
func (s *Server) UpdateSecret(ctx context.Context, r *api.UpdateSecretRequest) (*api.UpdateSecretResponse, error) {
	if r.GetSpec() == nil {
		return nil, model.CheckSecretUpdate(nil, nil)
	}
	secret, err := update(ctx, s, r.GetSecretId(), r.GetSecretVersion(), func(_ *store.Tx, old *api.Secret) (*api.Secret, error) {
		if err := model.CheckSecretUpdate(old.GetSpec(), r.GetSpec()); err != nil {
			return nil, err
		}
		secret := model.Shallow(old)
		secret.Spec = model.Shallow(old.GetSpec())
		secret.Spec.Annotations = relabelled(old.GetSpec().GetAnnotations(), r.GetSpec().GetAnnotations())
		return secret, nil
	})
	if err != nil {
		return nil, err
	}
	return &api.UpdateSecretResponse{Secret: model.RedactSecret(secret)}, nil
}

// RemoveSecret deletes a secret that no service or volume uses.
func (s *Server) RemoveSecret(ctx context.Context, r *api.RemoveSecretRequest) (*api.RemoveSecretResponse, error) {
	err := remove(ctx, s, r.GetSecretId(), func(tx *store.Tx, secret *api.Secret) error {
		if err := checkNoVolumeNeeds(tx.Snapshot, secret); err != nil {
			return err
		}
		return checkUnused(tx.Snapshot, secret, secret.GetSpec().GetAnnotations().GetName(), tx.ServicesUsingSecret(secret.GetId()), model.SecretsOf)
	})
	if err != nil {
		return nil, err
	}
	return &api.RemoveSecretResponse{}, nil
}

// relabelled returns a copy of old with the labels of a.
func relabelled(old, a *api.Annotations) *api.Annotations {
	if old == nil {
		return &api.Annotations{Labels: a.GetLabels()}
	}
	old = model.Shallow(old)
	old.Labels = a.GetLabels()
	return old
}

// checkUnused rejects removing a secret or config that a service uses, or would need to
// roll back an unfinished update. References from finished tasks and completed updates
// do not count, so a rotated secret can be removed.
func checkUnused(s *store.Snapshot, o store.Object, name string, users iter.Seq[*api.Service], references func(*api.TaskSpec) iter.Seq[model.Reference]) error {
	if names := namesOf(users); len(names) > 0 {
		return model.Errorf(model.Invalid, "%s %.80q is in use by the following service(s): %s; update or remove them first", store.KindOf(o), name, quoteNames(names))
	}
	return checkNoRollbackNeeds(s, model.Invalid, o, name, func(spec *api.ServiceSpec) bool {
		return slices.ContainsFunc(slices.Collect(references(spec.GetTask())), func(r model.Reference) bool { return r.ID == o.GetId() })
	})
}

// namesOf returns the sorted, unique names of services.
func namesOf(services iter.Seq[*api.Service]) []string {
	var names []string
	for v := range services {
		names = append(names, v.GetSpec().GetAnnotations().GetName())
	}
	slices.Sort(names)
	return slices.Compact(names)
}
