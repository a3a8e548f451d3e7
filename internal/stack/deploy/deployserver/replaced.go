package deployserver

import (
	"context"
	"maps"
	"slices"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/stack/lookup"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// An undo finds secrets and configs by name. A deploy user can delete an unused version, create it again, and make a deploy
// fail. That user would then choose what a service with more privileges reads, even if an admin has started the deploy.

// reviewReplacedFiles refuses to give a service a secret or config that was created again, unless the caller and every user
// who may have created it could deploy that service.
func (r *run) reviewReplacedFiles(_ *store.Store, tx *store.Tx, changes []store.Change) error {
	for _, c := range changes {
		next, isService := c.New.(*api.Service)
		if !isService {
			continue
		}
		for _, file := range r.replacedFiles(tx.Snapshot, next) {
			if err := r.checkReplacedFile(tx.Snapshot, next.Spec, file); err != nil {
				return err
			}
		}
	}
	return nil
}

// replacedFiles returns the secrets and configs of v whose IDs differ from the IDs that v had before the deploy.
func (r *run) replacedFiles(s *store.Snapshot, v *api.Service) []lookup.File {
	var replaced []lookup.File
	for _, planned := range r.request.Services {
		if planned.Spec.Annotations.Name != store.NameOf(v) {
			continue
		}
		original := maps.Collect(lookup.FileIDs(planned.Spec.Task))
		for id := range lookup.FileIDs(v.Spec.Task) {
			if original[id] {
				continue
			}
			if secret, isSecret := s.Secrets.Get(id); isSecret {
				replaced = append(replaced, lookup.SecretFile(secret.Spec))
			} else if config, isConfig := s.Configs.Get(id); isConfig {
				replaced = append(replaced, lookup.ConfigFile(config.Spec))
			}
		}
	}
	return replaced
}

func (r *run) checkReplacedFile(s *store.Snapshot, spec *api.ServiceSpec, file lookup.File) error {
	if err := r.checkRights(s, spec); err != nil {
		return model.Errorf(model.Denied, "it cannot return, because one of its secrets or configs was replaced: %w", err)
	}
	for _, u := range collection.Users().All(s) {
		if !slices.Contains(u.GetRights().GetStacks(), file.Annotations.GetLabels()[model.StackLabel]) {
			continue
		}
		asUser := rights.With(context.Background(), &rights.Caller{UserID: u.Id, Name: u.Name, Rights: u.Rights})
		if r.leader.cfg.CheckService(asUser, s, spec) != nil {
			return model.Errorf(model.Denied, "it cannot return, because its %s %s was deleted and created again, possibly by the user %s, "+
				"who could not deploy this service; see 'swarmctl audit', and deploy the earlier files again", file.Kind, file.Name(), u.Name)
		}
	}
	return nil
}
