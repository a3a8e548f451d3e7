package plugin

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"skep/api"
	"skep/model"
)

// Driver is a connection to a CSI driver. Its operations are idempotent.
type Driver struct {
	name       string
	conn       *grpc.ClientConn
	identity   csi.IdentityClient
	controller csi.ControllerClient
	node       csi.NodeClient
}

// Driver connects to the named CSI driver. The caller must close it.
func (d Dir) Driver(name string) (*Driver, error) {
	socket, err := d.Socket(name)
	if err != nil {
		return nil, err
	}
	return dial(name, socket)
}

// Close closes the connection.
func (d *Driver) Close() { _ = d.conn.Close() }

// Secrets holds the credentials for a volume, under driver-specific keys.
type Secrets map[string]string

// Create creates a volume or returns the existing one of that name. For a driver that cannot
// create volumes, the name is used as the volume ID.
func (d *Driver) Create(ctx context.Context, spec *api.VolumeSpec, secrets Secrets) (*api.VolumeInfo, error) {
	name := spec.GetAnnotations().GetName()
	caps, err := d.capabilities(ctx)
	if err != nil {
		return nil, err
	}
	if !caps.create {
		return &api.VolumeInfo{VolumeId: name}, nil
	}
	request := &csi.CreateVolumeRequest{
		Name:               name,
		Parameters:         spec.GetDriver().GetOptions(),
		Secrets:            secrets,
		VolumeCapabilities: []*csi.VolumeCapability{capability(spec.GetAccessMode())},
	}
	if c := spec.GetCapacityRange(); c != nil {
		request.CapacityRange = &csi.CapacityRange{RequiredBytes: c.GetRequiredBytes(), LimitBytes: c.GetLimitBytes()}
	}
	if r := spec.GetAccessibilityRequirements(); r != nil && caps.topology {
		request.AccessibilityRequirements = &csi.TopologyRequirement{Requisite: csiTopologies(r.GetRequisite()), Preferred: csiTopologies(r.GetPreferred())}
	}
	response, err := d.controller.CreateVolume(ctx, request)
	if err != nil {
		return nil, err
	}
	volume := response.GetVolume()
	if volume.GetVolumeId() == "" {
		return nil, model.Errorf(model.Internal,
			"driver %s, CreateVolume: the response has no volume ID; report this to the driver's maintainers", d.name)
	}
	info := &api.VolumeInfo{VolumeId: volume.GetVolumeId(), CapacityBytes: volume.GetCapacityBytes(), VolumeContext: volume.GetVolumeContext()}
	for _, t := range volume.GetAccessibleTopology() {
		info.AccessibleTopology = append(info.AccessibleTopology, &api.Topology{Segments: t.GetSegments()})
	}
	return info, nil
}

// Delete deletes a volume, if the driver supports that.
func (d *Driver) Delete(ctx context.Context, v *api.Volume, secrets Secrets) error {
	caps, err := d.capabilities(ctx)
	if err != nil || !caps.create {
		return err
	}
	_, err = d.controller.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: v.GetVolumeInfo().GetVolumeId(), Secrets: secrets})
	return err
}

// Attach calls ControllerPublishVolume, if the driver supports it, and returns the publish
// context. node is the driver's own ID for the node.
func (d *Driver) Attach(ctx context.Context, v *api.Volume, node string, secrets Secrets) (map[string]string, error) {
	caps, err := d.capabilities(ctx)
	if err != nil || !caps.attach {
		return nil, err
	}
	response, err := d.controller.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
		VolumeId:         v.GetVolumeInfo().GetVolumeId(),
		NodeId:           node,
		VolumeCapability: capability(v.GetSpec().GetAccessMode()),
		Readonly:         caps.attachReadOnly && readOnly(v.GetSpec().GetAccessMode()),
		Secrets:          secrets,
		VolumeContext:    v.GetVolumeInfo().GetVolumeContext(),
	})
	return response.GetPublishContext(), err
}

// Detach reverses Attach.
func (d *Driver) Detach(ctx context.Context, v *api.Volume, node string, secrets Secrets) error {
	caps, err := d.capabilities(ctx)
	if err != nil || !caps.attach {
		return err
	}
	_, err = d.controller.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{
		VolumeId: v.GetVolumeInfo().GetVolumeId(), NodeId: node, Secrets: secrets,
	})
	return err
}

// capabilities lists the optional controller features of a driver.
type capabilities struct{ create, attach, attachReadOnly, topology bool }

func (d *Driver) capabilities(ctx context.Context) (capabilities, error) {
	var caps capabilities
	plugin, err := d.identity.GetPluginCapabilities(ctx, &csi.GetPluginCapabilitiesRequest{})
	if err != nil {
		return caps, err
	}
	hasController := false
	for _, c := range plugin.GetCapabilities() {
		switch c.GetService().GetType() {
		case csi.PluginCapability_Service_CONTROLLER_SERVICE:
			hasController = true
		case csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS:
			caps.topology = true
		}
	}
	if !hasController {
		return capabilities{}, nil
	}
	controller, err := d.controller.ControllerGetCapabilities(ctx, &csi.ControllerGetCapabilitiesRequest{})
	for _, c := range controller.GetCapabilities() {
		switch c.GetRpc().GetType() {
		case csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME:
			caps.create = true
		case csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME:
			caps.attach = true
		case csi.ControllerServiceCapability_RPC_PUBLISH_READONLY:
			caps.attachReadOnly = true
		}
	}
	return caps, err
}
