package stack

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/stack/revision"
	"skep/model"
	"skep/store"
)

// History returns the StackHistory service.
func (s *Server) History() skep.StackHistoryServer { return historyServer{store: s.Store} }

type historyServer struct {
	skep.UnimplementedStackHistoryServer
	store *store.Store
}

// ListRevisions returns the revisions of a stack and its drift.
func (s historyServer) ListRevisions(_ context.Context, r *skep.ListStackRevisionsRequest,
) (*skep.ListStackRevisionsResponse, error) {
	h := readHistory(s.store.Read(), r.GetStack(), r.GetShowEnv())
	if len(h.revisions) == 0 {
		return nil, h.errNone()
	}
	return &skep.ListStackRevisionsResponse{Revisions: h.revisions, Drift: h.drift}, nil
}

// DiffRevision compares a revision with the one before it.
func (s historyServer) DiffRevision(_ context.Context, r *skep.DiffStackRevisionRequest) (*skep.StackPlan, error) {
	h := history{snapshot: s.store.Read(), stack: r.GetStack()}
	h.revisions = revision.List(h.snapshot, h.stack)
	i, err := h.find(r.GetNumber())
	if err != nil {
		return nil, err
	}
	var before *skep.StackContent
	if i > 0 {
		before, err = revision.Content(h.snapshot, h.stack, h.revisions[i-1])
	} else if r.GetNumber() > 1 {
		err = model.Errorf(model.Precondition,
			"revision %d is the oldest that is kept, so there is none to compare it with; "+
				"'swarmctl stack rollback --to %[1]d' compares it with the stack before it asks", r.GetNumber())
	}
	if err != nil {
		return nil, err
	}
	after, err := revision.Content(h.snapshot, h.stack, h.revisions[i])
	if err != nil {
		return nil, err
	}
	changes := compare(h.snapshot, before, after, r.GetShowEnv())
	return &skep.StackPlan{Stack: h.stack, Changes: changes, Changed: new(len(changes) > 0)}, nil
}

// ReadRevision sends the request that restores a revision.
func (s historyServer) ReadRevision(r *skep.ReadStackRevisionRequest, stream grpc.ServerStreamingServer[skep.StackPart],
) error {
	h := readHistory(s.store.Read(), r.GetStack(), false)
	target, present, err := h.target(r)
	if err != nil {
		return err
	}
	content := h.present
	if !present {
		content, err = revision.Content(h.snapshot, h.stack, target)
	} else if content == nil {
		content, err = capture(h.snapshot, h.stack, nil)
	}
	if err != nil {
		return err
	}
	parts, err := restoringParts(h.snapshot, content, present)
	options := &skep.StackOptions{Name: h.stack, Rollback: true, Record: &skep.StackRecord{Restores: target.GetNumber()}}
	for _, part := range slices.Insert(parts, 0, &skep.StackPart{Part: &skep.StackPart_Options{Options: options}}) {
		if err == nil {
			err = stream.Send(part)
		}
	}
	return err
}

// FinishRevision records the outcome of a deployment.
func (s historyServer) FinishRevision(ctx context.Context, r *skep.FinishStackRevisionRequest,
) (*skep.FinishStackRevisionResponse, error) {
	if o := r.GetOutcome(); o != skep.StackRevision_SUCCEEDED && o != skep.StackRevision_FAILED {
		return nil, model.Errorf(model.Invalid, "invalid outcome %d: send SUCCEEDED or FAILED", o)
	}
	err := revision.SetOutcome(ctx, s.store, r.GetStack(), r.GetNumber(), r.GetOutcome())
	return &skep.FinishStackRevisionResponse{}, err
}

// RemoveRevisions deletes the history of a stack.
func (s historyServer) RemoveRevisions(ctx context.Context, r *skep.RemoveStackRevisionsRequest,
) (*skep.RemoveStackRevisionsResponse, error) {
	return &skep.RemoveStackRevisionsResponse{}, revision.Remove(ctx, s.store, r.GetStack())
}
