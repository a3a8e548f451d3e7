package cli

import (
	"context"

	"skep/api"
	"skep/internal/service/preview"
)

// replaceSpec updates or rolls back s. It first prints the manager's warnings about that.
func (a *app) replaceSpec(
	ctx context.Context, control api.ControlClient, s *api.Service, spec *api.ServiceSpec,
	rollback api.UpdateServiceRequest_Rollback,
) (*api.Service, error) {
	previewed, err := preview.Update(ctx, a.conn.grpc, s, spec, rollback)
	if err != nil {
		return nil, err
	}
	a.warn(previewed.Warnings...)
	updated, err := updateService(ctx, control, s, spec, rollback)
	if err == nil {
		a.warn(previewed.Unchecked...)
	}
	return updated, err
}
