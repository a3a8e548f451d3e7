package apply

import (
	"context"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/images/logins"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// renewLogin gives an unchanged service the registry login of spec. It bypasses UpdateService, which
// would run a completed job again.
func (d *Deployment) renewLogin(ctx context.Context, old *api.Service, spec *api.ServiceSpec) error {
	login := spec.GetTask().GetContainer().GetPullOptions()
	if login == nil || proto.Equal(login, old.GetSpec().GetTask().GetContainer().GetPullOptions()) {
		return nil
	}
	if rights.From(ctx).Restricted() && state.HasPrivilegedSettings(spec.Task) { // it keeps the admin's login
		return nil
	}
	return d.store.Update(ctx, func(tx *store.Tx) error {
		renewed := model.Shallow(old)
		renewed.Spec = proto.CloneOf(old.Spec)
		renewed.Spec.Task.GetContainer().PullOptions = login
		if err := tx.Update(renewed); err != nil {
			return err
		}
		return logins.Supersede(tx, old.Id, old.Spec, renewed.Spec)
	})
}
