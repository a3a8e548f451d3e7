package stack

import (
	"context"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// record stores the stack that r will leave as a revision, for a client that runs the deploy itself.
func (s *Planner) record(ctx context.Context, r *request) (uint64, error) {
	if err := checkRecord(r.options.Record); err != nil {
		return 0, err
	}
	whole := r.with(proto.CloneOf(r.options))
	whole.options.Revisions = nil // Apply checks them
	p, err := s.predictValid(ctx, whole)
	if err != nil {
		return 0, err
	}
	return s.addRevision(ctx, r.options, p, false)
}

// addRevision stores a predicted stack as a revision if it changes anything, or if always is set. It returns the
// number of the revision that gets the deploy's outcome, or 0.
func (s *Planner) addRevision(ctx context.Context, options *skep.StackOptions, p *prediction, always bool) (uint64, error) {
	next := plannedRevision{Options: options, Changes: p.plan.Changes, After: p.after, Services: p.services, Always: always}
	return addPlanned(ctx, s.Store, next, s.Now())
}
