package driver

import (
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
)

// Run parses the command line and serves CSI until ctx is done.
func Run(ctx context.Context, args []string, out io.Writer) error {
	hostname, _ := os.Hostname() // on error, --node is required
	flags := flag.NewFlagSet("csi-dir", flag.ContinueOnError)
	socket := flags.String("socket", "", "Unix socket `FILE` to listen on; NAME.sock defines the driver NAME")
	data := flags.String("data", "", "directory `DIR` that holds the volumes")
	node := flags.String("node", hostname, "unique `NAME` of this node")
	shared := flags.Bool("shared", false, "the data directory is the same on every node")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *socket == "" || *data == "" || checkNames(*node) != nil {
		return fmt.Errorf("--socket, --data and --node are required; see csi-dir --help")
	}
	dir, err := filepath.Abs(*data)
	if err != nil {
		return err
	}
	d := &driver{data: dir, node: *node, shared: *shared}
	if info, err := os.Lstat(*socket); err == nil && info.Mode().Type() == fs.ModeSocket { // stale socket
		if err := unlink(*socket); err != nil {
			return err
		}
	}
	listener, err := net.Listen("unix", *socket)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	csi.RegisterIdentityServer(server, d)
	csi.RegisterControllerServer(server, controller{driver: d})
	csi.RegisterNodeServer(server, nodeService{driver: d})
	defer context.AfterFunc(ctx, server.GracefulStop)()
	fmt.Fprintf(out, "csi-dir listening on %s\n", *socket)
	return server.Serve(listener)
}
