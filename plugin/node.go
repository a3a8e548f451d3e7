package plugin

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"skep/api"
	"skep/model"
)

// Place is the directory on a node that holds one volume while it is there.
type Place string

func (p Place) staged() string { return filepath.Join(string(p), "staged") }

// Path is where tasks find the volume: a directory, or a block device.
func (p Place) Path() string { return filepath.Join(string(p), "volume") }

// Describe asks the driver what it knows of the node it runs on.
func (d *Driver) Describe(ctx context.Context) (*api.NodeCSIInfo, error) {
	is, err := d.node.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})
	if err != nil {
		return nil, err
	}
	info := &api.NodeCSIInfo{PluginName: d.name, NodeId: is.GetNodeId(), MaxVolumesPerNode: is.GetMaxVolumesPerNode()}
	if t := is.GetAccessibleTopology(); t != nil {
		info.AccessibleTopology = &api.Topology{Segments: t.GetSegments()}
	}
	return info, nil
}

// Mount has the driver bring a volume to its place.
func (d *Driver) Mount(ctx context.Context, v *api.VolumeAssignment, secrets Secrets, at Place) error {
	stages, err := d.stages(ctx)
	if err != nil {
		return err
	}
	staged := ""
	if stages {
		staged = at.staged()
		if err := os.MkdirAll(staged, 0o700); err != nil {
			return err
		}
		if _, err := d.node.NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{
			VolumeId: v.GetVolumeId(), PublishContext: v.GetPublishContext(), StagingTargetPath: staged,
			VolumeCapability: capability(v.GetAccessMode()), Secrets: secrets, VolumeContext: v.GetVolumeContext(),
		}); err != nil {
			return err
		}
	}
	if _, err := d.node.NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{
		VolumeId: v.GetVolumeId(), PublishContext: v.GetPublishContext(), StagingTargetPath: staged, TargetPath: at.Path(),
		VolumeCapability: capability(v.GetAccessMode()), Readonly: readOnly(v.GetAccessMode()), Secrets: secrets,
		VolumeContext: v.GetVolumeContext(),
	}); err != nil {
		return err
	}
	if _, err := os.Stat(at.Path()); err != nil {
		return model.Errorf(model.Internal,
			"driver %s, NodePublishVolume: the call succeeded but the target is missing (%w); report this to the driver's maintainers", d.name, err)
	}
	return nil
}

// Unmount takes that back. What is in the volume is never removed: where something is left in its
// place, that is an error.
func (d *Driver) Unmount(ctx context.Context, volumeID string, at Place) error {
	if _, err := d.node.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: volumeID, TargetPath: at.Path()}); err != nil {
		return err
	}
	stages, err := d.stages(ctx)
	if err != nil {
		return err
	}
	if stages {
		request := &csi.NodeUnstageVolumeRequest{VolumeId: volumeID, StagingTargetPath: at.staged()}
		if _, err := d.node.NodeUnstageVolume(ctx, request); err != nil {
			return err
		}
	}
	for _, dir := range []string{at.Path(), at.staged()} {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return model.Errorf(model.Internal, "driver %s unpublished the volume, but its directory cannot be removed: %w", d.name, err)
		}
	}
	return nil
}

func (d *Driver) stages(ctx context.Context) (bool, error) {
	answer, err := d.node.NodeGetCapabilities(ctx, &csi.NodeGetCapabilitiesRequest{})
	for _, c := range answer.GetCapabilities() {
		if c.GetRpc().GetType() == csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME {
			return true, err
		}
	}
	return false, err
}
