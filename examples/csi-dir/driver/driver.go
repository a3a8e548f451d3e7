package driver

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// driver is what both sides know, and says what the driver is.
type driver struct {
	csi.UnimplementedIdentityServer
	data, node string
	shared     bool
}

// volume is the directory of a volume, link where a node finds it. IDs are names of directories.
func (d *driver) volume(id string) string     { return filepath.Join(d.data, "volumes", id) }
func (d *driver) link(node, id string) string { return filepath.Join(d.data, "nodes", node, id) }

func checkNames(names ...string) error {
	for _, name := range names {
		if name == "" || name == "." || name == ".." || name != filepath.Base(name) {
			return status.Errorf(codes.InvalidArgument, "%q is not a valid directory name", name)
		}
	}
	return nil
}

func (d *driver) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: "csi-dir.skep.example", VendorVersion: "1"}, nil
}

func (d *driver) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

func (d *driver) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	answer := &csi.GetPluginCapabilitiesResponse{}
	for _, service := range []csi.PluginCapability_Service_Type{
		csi.PluginCapability_Service_CONTROLLER_SERVICE, csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS,
	} {
		answer.Capabilities = append(answer.Capabilities, &csi.PluginCapability{
			Type: &csi.PluginCapability_Service_{Service: &csi.PluginCapability_Service{Type: service}},
		})
	}
	return answer, nil
}

// place is where the volumes of this machine can be used; nil is everywhere.
func (d *driver) place() *csi.Topology {
	if d.shared {
		return nil
	}
	return &csi.Topology{Segments: map[string]string{"csi-dir.skep.example/node": d.node}}
}

// link makes path lead to a directory. It may do so already.
func link(to, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if now, err := os.Readlink(path); err == nil && now == to {
		return nil
	}
	return os.Symlink(to, path)
}

func unlink(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
