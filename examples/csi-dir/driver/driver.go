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

// driver holds the shared configuration and implements the CSI Identity service.
type driver struct {
	csi.UnimplementedIdentityServer
	data, node string
	shared     bool
}

// volume returns a volume's directory, and link the symlink through which a node reaches it.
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
	response := &csi.GetPluginCapabilitiesResponse{}
	for _, service := range []csi.PluginCapability_Service_Type{
		csi.PluginCapability_Service_CONTROLLER_SERVICE, csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS,
	} {
		response.Capabilities = append(response.Capabilities, &csi.PluginCapability{
			Type: &csi.PluginCapability_Service_{Service: &csi.PluginCapability_Service{Type: service}},
		})
	}
	return response, nil
}

// topology returns where this machine's volumes are accessible; nil means everywhere.
func (d *driver) topology() *csi.Topology {
	if d.shared {
		return nil
	}
	return &csi.Topology{Segments: map[string]string{"csi-dir.skep.example/node": d.node}}
}

// link idempotently creates a symlink at path.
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
