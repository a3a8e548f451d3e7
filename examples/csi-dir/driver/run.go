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

// Run is the command with its arguments. It serves until ctx ends.
func Run(ctx context.Context, args []string, out io.Writer) error {
	hostname, _ := os.Hostname() // --node says it where there is none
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
	if left, err := os.Lstat(*socket); err == nil && left.Mode().Type() == fs.ModeSocket { // by one that was killed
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
	csi.RegisterNodeServer(server, nodeSide{driver: d})
	defer context.AfterFunc(ctx, server.GracefulStop)()
	fmt.Fprintf(out, "csi-dir listening on %s\n", *socket)
	return server.Serve(listener)
}
