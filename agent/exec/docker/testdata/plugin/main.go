// Command plugin runs as a managed Docker plugin in tests. With the argument "secrets" it is a
// secret provider, and otherwise a CSI driver whose volumes are tmpfs mounts.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"skep/internal/plugin/plugintest"
)

func main() {
	listener, err := net.Listen("unix", "/run/docker/plugins/test.sock")
	if err != nil {
		log.Fatal(err)
	}
	if os.Args[1] == "secrets" {
		log.Fatal(http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{"Value": "aHVzaA=="}`)
		})))
	}
	server, d := grpc.NewServer(), &driver{}
	csi.RegisterIdentityServer(server, d)
	csi.RegisterControllerServer(server, d)
	csi.RegisterNodeServer(server, d)
	log.Fatal(server.Serve(listener))
}

type driver struct{ plugintest.Driver }

func (*driver) NodeStageVolume(_ context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	dir := r.GetStagingTargetPath()
	return &csi.NodeStageVolumeResponse{}, errors.Join(
		syscall.Mount("tmpfs", dir, "tmpfs", 0, ""), os.WriteFile(dir+"/id", []byte(r.GetVolumeId()), 0o644))
}

func (*driver) NodePublishVolume(_ context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	return &csi.NodePublishVolumeResponse{}, errors.Join(
		os.Mkdir(r.GetTargetPath(), 0o755), syscall.Mount(r.GetStagingTargetPath(), r.GetTargetPath(), "", syscall.MS_BIND, ""))
}

func (*driver) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	return &csi.NodeUnpublishVolumeResponse{}, syscall.Unmount(r.GetTargetPath(), 0)
}

func (*driver) NodeUnstageVolume(_ context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	return &csi.NodeUnstageVolumeResponse{}, syscall.Unmount(r.GetStagingTargetPath(), 0)
}
