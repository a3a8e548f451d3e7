package plugin

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"skep/api"
	"skep/model"
)

// Driver is a storage driver, connected. Its calls may be repeated: what is done already is a
// success.
type Driver struct {
	name       string
	conn       *grpc.ClientConn
	identity   csi.IdentityClient
	controller csi.ControllerClient
	node       csi.NodeClient
}

// Driver connects to the storage driver of that name. Close the result.
func (d Dir) Driver(name string) (*Driver, error) {
	conn, err := d.connect(name)
	if err != nil {
		return nil, err
	}
	return &Driver{name, conn, csi.NewIdentityClient(conn), csi.NewControllerClient(conn), csi.NewNodeClient(conn)}, nil
}

// Close ends the connection.
func (d *Driver) Close() { _ = d.conn.Close() } // nothing is under way

// Secrets are what a driver is given for a volume, by the driver's own keys.
type Secrets map[string]string

// Create has the driver make a volume, or find the one that it made before for that name. A driver
// without a controller makes none: the name is all that there is to know.
func (d *Driver) Create(ctx context.Context, spec *api.VolumeSpec, secrets Secrets) (*api.VolumeInfo, error) {
	name := spec.GetAnnotations().GetName()
	does, err := d.controls(ctx)
	if err != nil {
		return nil, err
	}
	if !does.create {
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
	if r := spec.GetAccessibilityRequirements(); r != nil && does.places {
		request.AccessibilityRequirements = &csi.TopologyRequirement{Requisite: toDriver(r.GetRequisite()), Preferred: toDriver(r.GetPreferred())}
	}
	answer, err := d.controller.CreateVolume(ctx, request)
	if err != nil {
		return nil, err
	}
	made := answer.GetVolume()
	if made.GetVolumeId() == "" {
		return nil, model.Errorf(model.Internal,
			"driver %s, CreateVolume: the response has no volume ID; report this to the driver's maintainers", d.name)
	}
	info := &api.VolumeInfo{VolumeId: made.GetVolumeId(), CapacityBytes: made.GetCapacityBytes(), VolumeContext: made.GetVolumeContext()}
	for _, t := range made.GetAccessibleTopology() {
		info.AccessibleTopology = append(info.AccessibleTopology, &api.Topology{Segments: t.GetSegments()})
	}
	return info, nil
}

// Delete has the driver delete a volume that it made.
func (d *Driver) Delete(ctx context.Context, v *api.Volume, secrets Secrets) error {
	does, err := d.controls(ctx)
	if err != nil || !does.create {
		return err
	}
	_, err = d.controller.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: v.GetVolumeInfo().GetVolumeId(), Secrets: secrets})
	return err
}

// Attach has the driver make a volume reachable from a node, which goes by the driver's own name for
// it, and returns what the driver on that node is to be told. Many need not be asked.
func (d *Driver) Attach(ctx context.Context, v *api.Volume, node string, secrets Secrets) (map[string]string, error) {
	does, err := d.controls(ctx)
	if err != nil || !does.attach {
		return nil, err
	}
	answer, err := d.controller.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
		VolumeId:         v.GetVolumeInfo().GetVolumeId(),
		NodeId:           node,
		VolumeCapability: capability(v.GetSpec().GetAccessMode()),
		Readonly:         readOnly(v.GetSpec().GetAccessMode()),
		Secrets:          secrets,
		VolumeContext:    v.GetVolumeInfo().GetVolumeContext(),
	})
	return answer.GetPublishContext(), err
}

// Detach takes that back.
func (d *Driver) Detach(ctx context.Context, v *api.Volume, node string, secrets Secrets) error {
	does, err := d.controls(ctx)
	if err != nil || !does.attach {
		return err
	}
	_, err = d.controller.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{
		VolumeId: v.GetVolumeInfo().GetVolumeId(), NodeId: node, Secrets: secrets,
	})
	return err
}

// controls is what the controller side of a driver does.
type controls struct{ create, attach, places bool }

func (d *Driver) controls(ctx context.Context) (controls, error) {
	var does controls
	plugin, err := d.identity.GetPluginCapabilities(ctx, &csi.GetPluginCapabilitiesRequest{})
	if err != nil {
		return does, err
	}
	has := false
	for _, c := range plugin.GetCapabilities() {
		switch c.GetService().GetType() {
		case csi.PluginCapability_Service_CONTROLLER_SERVICE:
			has = true
		case csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS:
			does.places = true
		}
	}
	if !has {
		return controls{}, nil
	}
	controller, err := d.controller.ControllerGetCapabilities(ctx, &csi.ControllerGetCapabilitiesRequest{})
	for _, c := range controller.GetCapabilities() {
		switch c.GetRpc().GetType() {
		case csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME:
			does.create = true
		case csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME:
			does.attach = true
		}
	}
	return does, err
}
