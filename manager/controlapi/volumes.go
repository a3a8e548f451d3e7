package controlapi

import (
	"context"
	"slices"

	"skep/api"
	"skep/model"
	"skep/store"
)

// CreateVolume stores a volume. Its driver provisions it asynchronously.
func (s *Server) CreateVolume(ctx context.Context, r *api.CreateVolumeRequest) (*api.CreateVolumeResponse, error) {
	if err := model.CheckVolume(r.GetSpec()); err != nil {
		return nil, err
	}
	volume := &api.Volume{Id: s.newID(), Spec: r.GetSpec()}
	err := create(ctx, s, func(tx *store.Tx) (store.Object, error) {
		var secrets []model.Reference
		for _, used := range r.GetSpec().GetSecrets() {
			secrets = append(secrets, model.Reference{ID: used.GetSecret()})
			if secret, _ := tx.Secrets.Get(used.GetSecret()); secret.GetSpec().GetDriver() != nil {
				return nil, model.Errorf(model.Invalid,
					"secret %.80q cannot be used by a volume: its driver %.80q only serves tasks; use a secret stored in the swarm",
					secret.GetSpec().GetAnnotations().GetName(), secret.GetSpec().GetDriver().GetName())
			}
		}
		return volume, checkExist("secret", secrets, func(id string) (string, bool) {
			secret, ok := tx.Secrets.Get(id)
			return secret.GetSpec().GetAnnotations().GetName(), ok
		})
	})
	if err != nil {
		return nil, err
	}
	return &api.CreateVolumeResponse{Volume: volume}, nil
}

// GetVolume returns a volume.
func (s *Server) GetVolume(_ context.Context, r *api.GetVolumeRequest) (*api.GetVolumeResponse, error) {
	v, ok := s.store.Read().Volumes.Get(r.GetVolumeId())
	if !ok {
		return nil, model.Errorf(model.NotFound, "volume %.80q not found; check the ID", r.GetVolumeId())
	}
	return &api.GetVolumeResponse{Volume: v}, nil
}

// ListVolumes returns the volumes that match the filters.
func (s *Server) ListVolumes(_ context.Context, r *api.ListVolumesRequest) (*api.ListVolumesResponse, error) {
	f := r.GetFilters()
	volumes := list(named(s.store.Read().Volumes, f.GetNames()), func(v *api.Volume) bool {
		a := v.GetSpec().GetAnnotations()
		return matchAll(f, v.GetId(), a.GetName(), a.GetLabels()) &&
			among(f.GetGroups(), v.GetSpec().GetGroup()) &&
			among(f.GetDrivers(), v.GetSpec().GetDriver().GetName())
	})
	return &api.ListVolumesResponse{Volumes: volumes}, nil
}

// UpdateVolume updates the labels and availability of a volume. All other fields are
// immutable. Draining a volume stops the tasks that use it.
func (s *Server) UpdateVolume(ctx context.Context, r *api.UpdateVolumeRequest) (*api.UpdateVolumeResponse, error) {
	if r.GetSpec() == nil {
		return nil, model.CheckVolumeUpdate(nil, nil)
	}
	volume, err := update(ctx, s, r.GetVolumeId(), r.GetVolumeVersion(), func(_ *store.Tx, old *api.Volume) (*api.Volume, error) {
		if err := model.CheckVolumeUpdate(old.GetSpec(), r.GetSpec()); err != nil {
			return nil, err
		}
		volume := model.Shallow(old)
		volume.Spec = model.Shallow(old.GetSpec())
		volume.Spec.Annotations = relabelled(old.GetSpec().GetAnnotations(), r.GetSpec().GetAnnotations())
		volume.Spec.Availability = r.GetSpec().GetAvailability()
		return volume, nil
	})
	if err != nil {
		return nil, err
	}
	return &api.UpdateVolumeResponse{Volume: volume}, nil
}

// RemoveVolume marks an unpublished volume for deletion by its driver. With force it
// deletes the object immediately, even if in use, and leaves the driver's storage
// behind.
func (s *Server) RemoveVolume(ctx context.Context, r *api.RemoveVolumeRequest) (*api.RemoveVolumeResponse, error) {
	if !r.GetForce() {
		s.awaitRelease(ctx, r.GetVolumeId())
	}
	err := s.store.Update(ctx, func(tx *store.Tx) error {
		v, err := find[*api.Volume](tx.Snapshot, r.GetVolumeId())
		switch {
		case err != nil:
			return err
		case r.GetForce():
			return tx.Delete(v)
		case slices.ContainsFunc(v.GetPublishStatus(), func(p *api.VolumePublishStatus) bool { return p.GetNodeId() != "" }):
			return model.Errorf(model.Precondition,
				"volume is still in use: %.80q is published to a node, or is being unpublished; drain it first, and wait until it is free",
				v.GetSpec().GetAnnotations().GetName())
		case v.GetPendingDelete():
			return nil
		}
		if err := checkNoRollbackNeedsVolume(tx.Snapshot, v); err != nil {
			return err
		}
		v = model.Shallow(v)
		v.PendingDelete = true
		return tx.Update(v)
	})
	if err != nil {
		return nil, err
	}
	return &api.RemoveVolumeResponse{}, nil
}

// checkNoVolumeNeeds rejects removing a secret that a volume's driver needs.
func checkNoVolumeNeeds(s *store.Snapshot, secret *api.Secret) error {
	for v := range s.Volumes.All() {
		if slices.ContainsFunc(v.GetSpec().GetSecrets(), func(r *api.VolumeSecret) bool { return r.GetSecret() == secret.GetId() }) {
			return model.Errorf(model.Invalid, "secret %.80q is in use by volume %.80q: its driver needs the secret to publish and delete it; remove the volume first",
				secret.GetSpec().GetAnnotations().GetName(), v.GetSpec().GetAnnotations().GetName())
		}
	}
	return nil
}
