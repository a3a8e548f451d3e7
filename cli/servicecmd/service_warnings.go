package servicecmd

import (
	"context"

	"skep/api"
	"skep/cli/command"
	"skep/internal/service/preview"
)

// replaceSpec updates or rolls back s. It first prints the manager's warnings about that.
func replaceSpec(
	ctx context.Context, a *command.App, control api.ControlClient, s *api.Service, spec *api.ServiceSpec,
	rollback api.UpdateServiceRequest_Rollback,
) (*api.Service, error) {
	previewed, err := preview.Update(ctx, a.Conn.GRPC, s, spec, rollback)
	if err != nil {
		return nil, err
	}
	a.Warn(previewed.Warnings...)
	updated, err := updateService(ctx, control, s, spec, rollback)
	if err == nil {
		a.Warn(previewed.Unchecked...)
	}
	return updated, err
}
