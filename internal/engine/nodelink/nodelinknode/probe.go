package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

// Prober answers the steps of one round of network probes, of which first has arrived, until ctx is done.
type Prober func(ctx context.Context, first *skep.NodeProbe, next <-chan *skep.NodeProbe, reply func(*skep.NodeProbed) error) error

// probe takes part in a round of network probes.
func (r *Responder) probe(ctx context.Context, s *session, account string, first *skep.NodeProbe) error {
	if r.cfg.Probe == nil {
		return model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	if err := r.queries.acquire(account); err != nil {
		return err
	}
	defer r.queries.release(account)
	return r.cfg.Probe(ctx, first, s.probes, func(answer *skep.NodeProbed) error {
		return s.send(&skep.NodeMessage{Message: &skep.NodeMessage_Probed{Probed: answer}})
	})
}
