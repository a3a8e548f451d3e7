package insight

import (
	"context"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/explain"
	"skep/model"
	"skep/store"
)

// ExplainTask reports why a task is in its current state.
func (s *Server) ExplainTask(ctx context.Context, r *skep.ExplainTaskRequest) (*skep.TaskExplanation, error) {
	snapshot := s.cfg.Store.Read()
	t, ok := snapshot.Tasks.Get(r.GetTaskId())
	if !ok {
		return nil, model.Errorf(model.NotFound, "task %.80q not found", r.GetTaskId())
	}
	e := ExplainTask(s.cfg.Now(), snapshot, t)
	Reader{Snapshot: snapshot, Ask: s.cfg.Ask}.AddToTask(ctx, e)
	return e, nil
}

// ExplainService reports why a service has not converged.
func (s *Server) ExplainService(ctx context.Context, r *skep.ExplainServiceRequest) (*skep.ServiceExplanation, error) {
	snapshot := s.cfg.Store.Read()
	svc, ok := snapshot.Services.Get(r.GetServiceId())
	if !ok {
		return nil, model.Errorf(model.NotFound, "service %.80q not found", r.GetServiceId())
	}
	e := ExplainService(s.cfg.Now(), snapshot, svc)
	Reader{Snapshot: snapshot, Ask: s.cfg.Ask}.AddToService(ctx, e)
	return e, nil
}

// ExplainTask explains the state of t in snapshot s at time now.
func ExplainTask(now time.Time, s *store.Snapshot, t *api.Task) *skep.TaskExplanation {
	return explain.New(now, s).Task(t)
}

// ExplainService explains the state of svc in snapshot s at time now.
func ExplainService(now time.Time, s *store.Snapshot, svc *api.Service) *skep.ServiceExplanation {
	return explain.New(now, s).Service(svc)
}
