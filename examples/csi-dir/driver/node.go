package driver

import (
	"context"
	"os"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// nodeService implements the CSI Node service.
type nodeService struct {
	csi.UnimplementedNodeServer
	*driver
}

func (n nodeService) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: n.node, AccessibleTopology: n.topology()}, nil
}

func (n nodeService) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	return &csi.NodeGetCapabilitiesResponse{Capabilities: []*csi.NodeServiceCapability{{
		Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME}},
	}}}, nil
}

// NodeStageVolume only checks that the volume is attached. A block storage driver would format and
// mount it here, once per node.
func (n nodeService) NodeStageVolume(_ context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	if err := checkNames(r.GetVolumeId()); err != nil {
		return nil, err
	}
	if _, err := os.Stat(n.link(n.node, r.GetVolumeId())); err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "volume %s was not published to node %s", r.GetVolumeId(), n.node)
	}
	return &csi.NodeStageVolumeResponse{}, nil
}

func (n nodeService) NodeUnstageVolume(context.Context, *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	return &csi.NodeUnstageVolumeResponse{}, nil
}

func (n nodeService) NodePublishVolume(_ context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := checkNames(r.GetVolumeId()); err != nil {
		return nil, err
	}
	return &csi.NodePublishVolumeResponse{}, link(n.link(n.node, r.GetVolumeId()), r.GetTargetPath())
}

func (n nodeService) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	return &csi.NodeUnpublishVolumeResponse{}, unlink(r.GetTargetPath())
}
