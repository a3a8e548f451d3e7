package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

// readImage sends an image of the engine as output.
func (r *Responder) readImage(ctx context.Context, s *session, account string, request *skep.ReadNodeImageRequest) error {
	if r.cfg.ReadImage == nil {
		return model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	if err := r.queries.acquire(account); err != nil {
		return err
	}
	defer r.queries.release(account)
	if err := r.cfg.ReadImage(ctx, request, outputWriter{session: s}); err != nil {
		return err
	}
	return s.exited(0)
}
