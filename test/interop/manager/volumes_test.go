package manager

import (
	"testing"

	"github.com/moby/swarmkit/v2/api"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A volume can be inspected, drained and removed even when its driver is not running.
func TestVolumeLifecycle(t *testing.T) {
	t.Parallel()
	m := start(t)
	password := m.createSecret(t, "storage.password", "hunter2")
	spec := &api.VolumeSpec{
		Annotations: api.Annotations{Name: "data"}, Group: "fast", Driver: &api.Driver{Name: "nobody", Options: map[string]string{"size": "1"}},
		AccessMode: &api.VolumeAccessMode{AccessType: &api.VolumeAccessMode_Mount{Mount: &api.VolumeAccessMode_MountVolume{FsType: "ext4"}}},
		Secrets:    []*api.VolumeSecret{{Key: "password", Secret: password.ID}},
	}
	volume := must(m.CreateVolume(m.ctx, &api.CreateVolumeRequest{Spec: spec}))(t).Volume
	_, err := m.CreateVolume(m.ctx, &api.CreateVolumeRequest{Spec: spec})
	refused(t, err, codes.AlreadyExists, "data")
	_, err = m.CreateVolume(m.ctx, &api.CreateVolumeRequest{Spec: &api.VolumeSpec{Annotations: api.Annotations{Name: "other"}}})
	refused(t, err, codes.InvalidArgument, "driver")

	listed := must(m.ListVolumes(m.ctx, &api.ListVolumesRequest{Filters: &api.ListVolumesRequest_Filters{Groups: []string{"fast"}, Drivers: []string{"nobody"}}}))(t).Volumes
	if len(listed) != 1 || listed[0].ID != volume.ID || listed[0].Spec.AccessMode.GetMount().FsType != "ext4" {
		t.Errorf("listed %v, want the volume", listed)
	}

	web := service("web", 1)
	web.Task.GetContainer().Mounts = []api.Mount{{Type: api.MountTypeCluster, Source: "data", Target: "/data"}}
	m.create(t, web)

	// The manager records provisioning errors in the volume, so its version may have changed.
	update := func(edit func(*api.VolumeSpec)) error {
		for {
			got := must(m.GetVolume(m.ctx, &api.GetVolumeRequest{VolumeID: volume.ID}))(t).Volume
			edit(&got.Spec)
			_, err := m.UpdateVolume(m.ctx, &api.UpdateVolumeRequest{VolumeID: got.ID, VolumeVersion: &got.Meta.Version, Spec: &got.Spec})
			if status.Code(err) != codes.Aborted {
				return err
			}
		}
	}
	refused(t, update(func(s *api.VolumeSpec) { s.Group = "slow" }), codes.InvalidArgument, "group")
	if err := update(func(s *api.VolumeSpec) { s.Availability = api.VolumeAvailabilityDrain }); err != nil {
		t.Error(err)
	}
	must(m.RemoveVolume(m.ctx, &api.RemoveVolumeRequest{VolumeID: volume.ID, Force: true}))(t)
	_, err = m.GetVolume(m.ctx, &api.GetVolumeRequest{VolumeID: volume.ID})
	refused(t, err, codes.NotFound, volume.ID)
}
