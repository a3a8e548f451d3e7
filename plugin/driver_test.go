package plugin

import (
	"context"
	"net"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"skep/api"
	"skep/plugin/plugintest"
)

// echoDriver returns the readonly field of ControllerPublishVolume in the publish context.
type echoDriver struct {
	plugintest.Driver
	publishReadOnly bool
}

func (d *echoDriver) ControllerGetCapabilities(ctx context.Context, r *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	response, err := d.Driver.ControllerGetCapabilities(ctx, r)
	if d.publishReadOnly {
		response.Capabilities = append(response.Capabilities, &csi.ControllerServiceCapability{Type: &csi.ControllerServiceCapability_Rpc{
			Rpc: &csi.ControllerServiceCapability_RPC{Type: csi.ControllerServiceCapability_RPC_PUBLISH_READONLY},
		}})
	}
	return response, err
}

func (*echoDriver) ControllerPublishVolume(_ context.Context, r *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	return &csi.ControllerPublishVolumeResponse{PublishContext: map[string]string{"readonly": strconv.FormatBool(r.GetReadonly())}}, nil
}

func TestReadOnlyAttachNeedsCapability(t *testing.T) {
	t.Parallel()
	for _, capable := range []bool{false, true} {
		dir := t.TempDir()
		listener, err := net.Listen("unix", filepath.Join(dir, "echo.sock"))
		if err != nil {
			t.Fatal(err)
		}
		server, echo := grpc.NewServer(), &echoDriver{publishReadOnly: capable}
		csi.RegisterIdentityServer(server, echo)
		csi.RegisterControllerServer(server, echo)
		go server.Serve(listener)
		t.Cleanup(server.Stop)
		driver, err := Dir(dir).Driver("echo")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(driver.Close)
		volume := &api.Volume{Spec: &api.VolumeSpec{AccessMode: &api.VolumeAccessMode{Sharing: api.VolumeAccessMode_READ_ONLY}}}
		if got, err := driver.Attach(t.Context(), volume, "n1", nil); got["readonly"] != strconv.FormatBool(capable) {
			t.Errorf("PUBLISH_READONLY %v: got %v, %v", capable, got, err)
		}
	}
}
