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

// Place is the directory on a node under which one volume is staged and published.
type Place string

func (p Place) staged() string { return filepath.Join(string(p), "staged") }

// Path returns the publish target: a directory or a block device.
func (p Place) Path() string { return filepath.Join(string(p), "volume") }

// Describe calls NodeGetInfo.
func (d *Driver) Describe(ctx context.Context) (*api.NodeCSIInfo, error) {
	result, err := d.node.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})
	if err != nil {
		return nil, err
	}
	info := &api.NodeCSIInfo{PluginName: d.name, NodeId: result.GetNodeId(), MaxVolumesPerNode: result.GetMaxVolumesPerNode()}
	if t := result.GetAccessibleTopology(); t != nil {
		info.AccessibleTopology = &api.Topology{Segments: t.GetSegments()}
	}
	return info, nil
}

// Mount stages the volume, if the driver supports staging, and publishes it.
func (d *Driver) Mount(ctx context.Context, v *api.VolumeAssignment, secrets Secrets, at Place) error {
	supportsStaging, err := d.supportsStaging(ctx)
	if err != nil {
		return err
	}
	staged := ""
	if supportsStaging {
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

// Unmount reverses Mount. It never deletes data: a target that is not empty afterwards is an
// error.
func (d *Driver) Unmount(ctx context.Context, volumeID string, at Place) error {
	if _, err := d.node.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: volumeID, TargetPath: at.Path()}); err != nil {
		return err
	}
	supportsStaging, err := d.supportsStaging(ctx)
	if err != nil {
		return err
	}
	if supportsStaging {
		request := &csi.NodeUnstageVolumeRequest{VolumeId: volumeID, StagingTargetPath: at.staged()}
		if _, err := d.node.NodeUnstageVolume(ctx, request); err != nil {
			return err
		}
	}
	return d.removeEmpty(at.Path(), at.staged())
}

// removeEmpty removes empty mount points, if they exist.
func (d *Driver) removeEmpty(paths ...string) error {
	for _, dir := range paths {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return model.Errorf(model.Internal, "remove the mount point of driver %s: %w", d.name, err)
		}
	}
	return nil
}

func (d *Driver) supportsStaging(ctx context.Context) (bool, error) {
	response, err := d.node.NodeGetCapabilities(ctx, &csi.NodeGetCapabilitiesRequest{})
	for _, c := range response.GetCapabilities() {
		if c.GetRpc().GetType() == csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME {
			return true, err
		}
	}
	return false, err
}
