package controlapi

import (
	"context"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// Rollout implements skep.RolloutServer on the services of a Server.
type Rollout struct {
	skep.UnimplementedRolloutServer
	services *Server
}

// Rollout returns the server that pauses and resumes rolling updates.
func (s *Server) Rollout() skep.RolloutServer { return &Rollout{services: s} }

// Pause pauses a rolling update or rollback.
func (r *Rollout) Pause(ctx context.Context, req *skep.PauseRolloutRequest) (*skep.PauseRolloutResponse, error) {
	svc, err := r.edit(ctx, req.GetServiceId(), func(tx *store.Tx, svc *api.Service) (*api.UpdateStatus, error) {
		if status, ok := model.Paused(svc); ok {
			return status, nil
		}
		return nil, model.Errorf(model.Precondition, "service %.80q has no update in progress, so there is nothing to pause: check its update status", svc.GetSpec().GetAnnotations().GetName())
	})
	return &skep.PauseRolloutResponse{Service: model.RedactService(svc)}, err
}

// Resume continues a paused update. Earlier task failures no longer count against it.
func (r *Rollout) Resume(ctx context.Context, req *skep.ResumeRolloutRequest) (*skep.ResumeRolloutResponse, error) {
	svc, err := r.edit(ctx, req.GetServiceId(), func(tx *store.Tx, svc *api.Service) (*api.UpdateStatus, error) {
		if status, ok := model.Resumed(svc, tx.Now()); ok {
			return status, nil
		}
		return nil, model.Errorf(model.Precondition, "service %.80q has no paused update, so there is nothing to resume: check its update status", svc.GetSpec().GetAnnotations().GetName())
	})
	return &skep.ResumeRolloutResponse{Service: model.RedactService(svc)}, err
}

// edit replaces the update status of a service.
func (r *Rollout) edit(ctx context.Context, id string, f func(*store.Tx, *api.Service) (*api.UpdateStatus, error)) (*api.Service, error) {
	var written *api.Service
	err := r.services.store.Update(ctx, func(tx *store.Tx) error {
		old, err := find[*api.Service](tx.Snapshot, id)
		if err != nil {
			return err
		}
		status, err := f(tx, old)
		if err != nil {
			return err
		}
		written = model.Shallow(old)
		written.UpdateStatus = status
		return tx.Update(written)
	})
	if err != nil {
		return nil, err
	}
	return written, nil
}
