package responder

import (
	"context"

	"skep/api/skep"
	"skep/internal/health/netprobe"
	"skep/model"
)

// probe takes part in a round of network probes.
func (r *Responder) probe(ctx context.Context, s *session, account string, first *skep.NodeProbe) error {
	if r.cfg.Engine == nil {
		return model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	if err := r.queries.acquire(account); err != nil {
		return err
	}
	defer r.queries.release(account)
	return netprobe.Serve(ctx, r.cfg.Engine, first, s.probes, func(answer *skep.NodeProbed) error {
		return s.send(&skep.NodeMessage{Message: &skep.NodeMessage_Probed{Probed: answer}})
	})
}
