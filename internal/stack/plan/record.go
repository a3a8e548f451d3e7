package plan

import (
	"context"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/history"
)

// Record stores the stack that r will leave as a revision, for a client that runs the deploy itself. It also
// creates the missing folders.
func (s *Planner) Record(ctx context.Context, r *apply.Request) (uint64, error) {
	if err := history.CheckRecord(r.Options.Record); err != nil {
		return 0, err
	}
	whole := r.With(proto.CloneOf(r.Options))
	whole.Options.Revisions = nil // Apply checks them
	p, err := s.PredictValid(ctx, whole)
	if err != nil {
		return 0, err
	}
	if err := s.CreateMissingFolders(ctx, r); err != nil {
		return 0, err
	}
	if err := s.PrepareVolumes(ctx, p); err != nil {
		return 0, err
	}
	return s.AddRevision(ctx, r.Options, p, false)
}

// AddRevision stores a predicted stack as a revision if it changes anything, or if always is set. It returns the
// number of the revision that gets the deploy's outcome, or 0.
func (s *Planner) AddRevision(ctx context.Context, options *skep.StackOptions, p *Prediction, always bool) (uint64, error) {
	next := history.Planned{Options: options, Changes: p.Plan.Changes, After: p.After, Services: p.services, Always: always}
	return history.Add(ctx, s.Store, next, s.Now())
}
