package manager

import (
	"context"
	"testing"

	"github.com/moby/swarmkit/v2/api"
	"google.golang.org/grpc/codes"
)

func volume(change func(*api.VolumeSpec)) *api.VolumeSpec {
	spec := &api.VolumeSpec{
		Annotations: api.Annotations{Name: "data"}, Driver: &api.Driver{Name: "disks"},
		AccessMode: &api.VolumeAccessMode{AccessType: &api.VolumeAccessMode_Mount{Mount: &api.VolumeAccessMode_MountVolume{}}},
	}
	change(spec)
	return spec
}

func TestInvalidVolumeRequests(t *testing.T) {
	t.Parallel()
	m := start(t)
	created := func(change func(*api.VolumeSpec)) func(context.Context) error {
		return func(ctx context.Context) error {
			return errorOf(m.CreateVolume(ctx, &api.CreateVolumeRequest{Spec: volume(change)}))
		}
	}
	m.try(t, []refusal{
		{"no spec", codes.InvalidArgument, "spec", func(ctx context.Context) error { return errorOf(m.CreateVolume(ctx, &api.CreateVolumeRequest{})) }},
		{"no name", codes.InvalidArgument, "name", created(func(s *api.VolumeSpec) { s.Annotations.Name = "" })},
		{"no driver", codes.InvalidArgument, "driver", created(func(s *api.VolumeSpec) { s.Driver = nil })},
		{"no access mode", codes.InvalidArgument, "access_mode", created(func(s *api.VolumeSpec) { s.AccessMode = nil })},
		{"no access type", codes.InvalidArgument, "access type", created(func(s *api.VolumeSpec) { s.AccessMode.AccessType = nil })},
		{"a secret without a key", codes.InvalidArgument, "secret", created(func(s *api.VolumeSpec) { s.Secrets = []*api.VolumeSecret{{Secret: "id"}} })},
		{"required size above the limit", codes.InvalidArgument, "capacity_range", created(func(s *api.VolumeSpec) {
			s.CapacityRange = &api.CapacityRange{RequiredBytes: 2, LimitBytes: 1}
		})},
		{"get unknown volume", codes.NotFound, "not found", func(ctx context.Context) error {
			return errorOf(m.GetVolume(ctx, &api.GetVolumeRequest{VolumeID: "x"}))
		}},
		{"update unknown volume", codes.NotFound, "not found", func(ctx context.Context) error {
			return errorOf(m.UpdateVolume(ctx, &api.UpdateVolumeRequest{VolumeID: "x", VolumeVersion: &api.Version{Index: 1}, Spec: volume(func(*api.VolumeSpec) {})}))
		}},
		{"remove unknown volume", codes.NotFound, "not found", func(ctx context.Context) error {
			return errorOf(m.RemoveVolume(ctx, &api.RemoveVolumeRequest{VolumeID: "x"}))
		}},
	})
	listed := must(m.ListVolumes(m.ctx, &api.ListVolumesRequest{Filters: &api.ListVolumesRequest_Filters{Drivers: []string{"disks"}}}))(t).Volumes
	if len(listed) > 0 {
		t.Errorf("listed %v, want none", listed)
	}
}
