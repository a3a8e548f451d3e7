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

// propagatedMount is the directory through which a managed plugin, which has its own root file
// system, shares mounts with the host.
type propagatedMount struct{ inPlugin, onHost string }

// places returns the plugin's and the host's path of the directory that backs at.
func (m propagatedMount) places(at Place) (inPlugin, onHost Place) {
	id := filepath.Base(string(at))
	return Place(filepath.Join(m.inPlugin, id)), Place(filepath.Join(m.onHost, id))
}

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

// Mount stages the volume, if the driver supports staging, and publishes it. For a managed
// plugin, at.Path becomes a symlink into the plugin's propagated mount.
func (d *Driver) Mount(ctx context.Context, v *api.VolumeAssignment, secrets Secrets, at Place) error {
	if d.shared == nil {
		return d.mount(ctx, v, secrets, at, at)
	}
	if d.shared.inPlugin == "" {
		return refusal{model.Errorf(model.Precondition, "plugin %s cannot share mounts with the host; set propagatedMount in its config.json", d.name)}
	}
	inPlugin, onHost := d.shared.places(at)
	if err := os.Mkdir(string(onHost), 0o711); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := d.mount(ctx, v, secrets, inPlugin, onHost); err != nil {
		return err
	}
	if target, _ := os.Readlink(at.Path()); target == onHost.Path() {
		return nil
	}
	if err := d.removeEmpty(at.Path()); err != nil {
		return err
	}
	return os.Symlink(onHost.Path(), at.Path())
}

func (d *Driver) mount(ctx context.Context, v *api.VolumeAssignment, secrets Secrets, inPlugin, onHost Place) error {
	supportsStaging, err := d.supportsStaging(ctx)
	if err != nil {
		return err
	}
	staged := ""
	if supportsStaging {
		staged = inPlugin.staged()
		if err := os.MkdirAll(onHost.staged(), 0o700); err != nil {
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
		VolumeId: v.GetVolumeId(), PublishContext: v.GetPublishContext(), StagingTargetPath: staged, TargetPath: inPlugin.Path(),
		VolumeCapability: capability(v.GetAccessMode()), Readonly: readOnly(v.GetAccessMode()), Secrets: secrets,
		VolumeContext: v.GetVolumeContext(),
	}); err != nil {
		return err
	}
	if _, err := os.Stat(onHost.Path()); err != nil {
		return model.Errorf(model.Internal,
			"driver %s, NodePublishVolume: the call succeeded but the target is missing (%w); report this to the driver's maintainers", d.name, err)
	}
	return nil
}

// Unmount reverses Mount. It never deletes data: a target that is not empty afterwards is an
// error.
func (d *Driver) Unmount(ctx context.Context, volumeID string, at Place) error {
	if d.shared == nil {
		return d.unmount(ctx, volumeID, at, at)
	}
	if d.shared.inPlugin == "" {
		return nil // Mount has refused it
	}
	inPlugin, onHost := d.shared.places(at)
	if err := d.unmount(ctx, volumeID, inPlugin, onHost); err != nil {
		return err
	}
	return d.removeEmpty(string(onHost), at.Path())
}

func (d *Driver) unmount(ctx context.Context, volumeID string, inPlugin, onHost Place) error {
	if _, err := d.node.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: volumeID, TargetPath: inPlugin.Path()}); err != nil {
		return err
	}
	supportsStaging, err := d.supportsStaging(ctx)
	if err != nil {
		return err
	}
	if supportsStaging {
		request := &csi.NodeUnstageVolumeRequest{VolumeId: volumeID, StagingTargetPath: inPlugin.staged()}
		if _, err := d.node.NodeUnstageVolume(ctx, request); err != nil {
			return err
		}
	}
	return d.removeEmpty(onHost.Path(), onHost.staged())
}

// removeEmpty removes symlinks and empty mount points, if they exist.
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
