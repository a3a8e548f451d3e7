package cli

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/localdata"
)

// replaceSpec updates or rolls back s. It first warns if that leaves local data behind, or runs the
// only replica twice.
func (a *app) replaceSpec(
	ctx context.Context, control api.ControlClient, s *api.Service, spec *api.ServiceSpec,
	rollback api.UpdateServiceRequest_Rollback,
) (*api.Service, error) {
	if localdata.Tracked(s) || localdata.Single(s) {
		request := &skep.PreviewUpdateRequest{ServiceId: s.Id, Spec: spec, Rollback: rollback}
		// An older manager has no preview, and the update itself reports any other error.
		preview, err := skep.NewPreviewsClient(a.conn.grpc).PreviewUpdate(ctx, request)
		if status.Code(err) == codes.PermissionDenied {
			return nil, err // asking again would add a second denial to the audit log
		}
		for _, warning := range preview.GetWarnings() {
			a.warn("service " + serviceName(s) + ": " + warning)
		}
	}
	return updateService(ctx, control, s, spec, rollback)
}
