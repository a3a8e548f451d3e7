package preview

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/store"
)

// Result holds the warnings about an update. Each starts with the name of the service.
type Result struct {
	Warnings []string
	// Unchecked has a warning if the preview failed. Show it only if the update succeeds: if the spec is at
	// fault, the update reports that itself.
	Unchecked []string
}

// Update previews giving svc a new spec, or rolling it back. A failed preview must not block a rollback, so the only
// error is a denial. The caller then sends no update, which would add a second denial to the audit log.
func Update(
	ctx context.Context, conn grpc.ClientConnInterface, svc *api.Service, spec *api.ServiceSpec,
	rollback api.UpdateServiceRequest_Rollback,
) (Result, error) {
	request := &skep.PreviewUpdateRequest{ServiceId: svc.GetId(), Spec: spec, Rollback: rollback}
	response, err := skep.NewPreviewsClient(conn).PreviewUpdate(ctx, request)
	var r Result
	switch prefix := "service " + store.NameOf(svc) + ": "; status.Code(err) {
	case codes.OK:
		for _, warning := range response.GetWarnings() {
			r.Warnings = append(r.Warnings, prefix+warning)
		}
	case codes.PermissionDenied:
		return r, err
	default:
		r.Unchecked = []string{prefix + "could not check whether the change leaves local data behind " +
			"or runs the only replica twice: " + status.Convert(err).Message()}
	}
	return r, nil
}
