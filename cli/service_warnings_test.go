package cli

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
)

// harmlessPreviews has no warning about any update.
type harmlessPreviews struct {
	skep.UnimplementedPreviewsServer
}

func (harmlessPreviews) PreviewUpdate(context.Context, *skep.PreviewUpdateRequest) (*skep.PreviewUpdateResponse, error) {
	return &skep.PreviewUpdateResponse{}, nil
}

type failingPreviews struct {
	skep.UnimplementedPreviewsServer
}

func (failingPreviews) PreviewUpdate(context.Context, *skep.PreviewUpdateRequest) (*skep.PreviewUpdateResponse, error) {
	return nil, status.Error(codes.Internal, "the simulation did not settle")
}

func TestUpdateSaysThatItsPreviewFailed(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		s.must("service create db --detach --image db:1 --no-resolve-image")
		s.must("service update db --detach --env-add MANAGER=working").lacks(t, "Warning")

		skep.RegisterPreviewsServer(s.conn, failingPreviews{})
		s.must("service update db --detach --env-add MANAGER=failing").
			expect(t, command.ExitOK, "Warning: service db: could not check", "the simulation did not settle")
		s.ctl("service", "inspect", "db").expect(t, command.ExitOK, "MANAGER=failing")
	})
}
