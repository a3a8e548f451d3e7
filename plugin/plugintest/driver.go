package plugintest

import (
	"context"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Driver is a CSI driver for tests. It is safe for concurrent use.
type Driver struct {
	csi.UnimplementedIdentityServer
	csi.UnimplementedControllerServer
	csi.UnimplementedNodeServer

	node   string
	server *grpc.Server

	mu     sync.Mutex
	calls  []string
	faults map[string]Fault
	// attached maps each volume to the nodes it is published to.
	attached map[string][]string
}

// Fault runs before a call and may block. If it returns an error, the call fails with it.
type Fault func(context.Context) error

// Refuse returns a Fault that fails the call with FAILED_PRECONDITION.
func Refuse(message string) Fault {
	return func(context.Context) error { return status.Error(codes.FailedPrecondition, message) }
}

// Hang is a Fault that blocks until the call is cancelled.
func Hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// Start serves a driver on dir/name.sock until the test finishes. node is its CSI node ID.
func Start(tb testing.TB, dir, name, node string) *Driver {
	tb.Helper()
	listener, err := net.Listen("unix", filepath.Join(dir, name+".sock"))
	if err != nil {
		tb.Fatal(err)
	}
	d := &Driver{node: node, faults: map[string]Fault{}, attached: map[string][]string{}}
	d.server = grpc.NewServer(grpc.UnaryInterceptor(d.intercept))
	csi.RegisterIdentityServer(d.server, d)
	csi.RegisterControllerServer(d.server, d)
	csi.RegisterNodeServer(d.server, d)
	var serving sync.WaitGroup
	serving.Go(func() { _ = d.server.Serve(listener) })
	tb.Cleanup(func() { d.server.Stop(); serving.Wait() })
	return d
}

// Fault injects f into all later calls of a method, such as "CreateVolume". nil clears it.
func (d *Driver) Fault(call string, f Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults[call] = f
}

// Calls returns the volume calls so far, each with its node ID if any: "ControllerPublishVolume
// a".
func (d *Driver) Calls() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.calls)
}

// Attached returns the nodes that a volume is published to.
func (d *Driver) Attached(volume string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.attached[volume])
}

func (d *Driver) intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	call := path.Base(info.FullMethod)
	d.mu.Lock()
	fault := d.faults[call]
	entry := call
	if r, ok := request.(interface{ GetNodeId() string }); ok {
		entry += " " + r.GetNodeId()
	}
	if !slices.Contains([]string{"GetPluginCapabilities", "ControllerGetCapabilities", "NodeGetCapabilities", "NodeGetInfo"}, call) {
		d.calls = append(d.calls, entry)
	}
	d.mu.Unlock()
	if fault != nil {
		if err := fault(ctx); err != nil {
			return nil, err
		}
	}
	return next(ctx, request)
}

// GetPluginCapabilities implements csi.IdentityServer.
func (d *Driver) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{{Type: &csi.PluginCapability_Service_{
		Service: &csi.PluginCapability_Service{Type: csi.PluginCapability_Service_CONTROLLER_SERVICE}}}}}, nil
}

// ControllerGetCapabilities implements csi.ControllerServer.
func (d *Driver) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	can := func(call csi.ControllerServiceCapability_RPC_Type) *csi.ControllerServiceCapability {
		return &csi.ControllerServiceCapability{Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: call}}}
	}
	return &csi.ControllerGetCapabilitiesResponse{Capabilities: []*csi.ControllerServiceCapability{
		can(csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME), can(csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME),
	}}, nil
}

// CreateVolume implements csi.ControllerServer. Volume IDs are "id of NAME". The name "liar"
// produces a response without an ID, and "babbler" an oversized response.
func (d *Driver) CreateVolume(_ context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	switch r.GetName() {
	case "liar":
		return &csi.CreateVolumeResponse{}, nil
	case "babbler":
		return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: "x", VolumeContext: map[string]string{"text": strings.Repeat("bla", 1<<20)}}}, nil
	}
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: "id of " + r.GetName(), CapacityBytes: r.GetCapacityRange().GetRequiredBytes()}}, nil
}

// DeleteVolume implements csi.ControllerServer.
func (d *Driver) DeleteVolume(context.Context, *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	return &csi.DeleteVolumeResponse{}, nil
}

// ControllerPublishVolume implements csi.ControllerServer.
func (d *Driver) ControllerPublishVolume(_ context.Context, r *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Contains(d.attached[r.GetVolumeId()], r.GetNodeId()) {
		d.attached[r.GetVolumeId()] = append(d.attached[r.GetVolumeId()], r.GetNodeId())
	}
	return &csi.ControllerPublishVolumeResponse{PublishContext: map[string]string{"device": "sd of " + r.GetNodeId()}}, nil
}

// ControllerUnpublishVolume implements csi.ControllerServer.
func (d *Driver) ControllerUnpublishVolume(_ context.Context, r *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.attached[r.GetVolumeId()] = slices.DeleteFunc(d.attached[r.GetVolumeId()], func(node string) bool { return node == r.GetNodeId() })
	return &csi.ControllerUnpublishVolumeResponse{}, nil
}

// NodeGetInfo implements csi.NodeServer.
func (d *Driver) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: d.node}, nil
}

// NodeGetCapabilities implements csi.NodeServer.
func (d *Driver) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	return &csi.NodeGetCapabilitiesResponse{Capabilities: []*csi.NodeServiceCapability{{Type: &csi.NodeServiceCapability_Rpc{
		Rpc: &csi.NodeServiceCapability_RPC{Type: csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME}}}}}, nil
}

// NodeStageVolume implements csi.NodeServer.
func (d *Driver) NodeStageVolume(context.Context, *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	return &csi.NodeStageVolumeResponse{}, nil
}

// NodeUnstageVolume implements csi.NodeServer.
func (d *Driver) NodeUnstageVolume(context.Context, *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	return &csi.NodeUnstageVolumeResponse{}, nil
}

// NodePublishVolume implements csi.NodeServer with a plain directory.
func (d *Driver) NodePublishVolume(_ context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	return &csi.NodePublishVolumeResponse{}, os.MkdirAll(r.GetTargetPath(), 0o700)
}

// NodeUnpublishVolume implements csi.NodeServer. It leaves the target directory untouched.
func (d *Driver) NodeUnpublishVolume(context.Context, *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	return &csi.NodeUnpublishVolumeResponse{}, nil
}
