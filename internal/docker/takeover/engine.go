package takeover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/prometheus/procfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/ca"
	"skep/client"
)

// Engine is a connection to the Docker manager on this machine.
type Engine struct {
	info    system.Info
	conn    *grpc.ClientConn
	control api.ControlClient
}

// Connect connects to the SwarmKit API of the engine that info describes. Unlike the
// Docker API, it returns objects as they are stored. The caller must call Close.
func Connect(ctx context.Context, info system.Info) (*Engine, error) {
	switch s := info.Swarm; {
	case s.LocalNodeState == swarm.LocalNodeStateLocked:
		return nil, errors.New("the Docker Engine is locked: run 'docker swarm unlock'")
	case !s.ControlAvailable:
		return nil, errors.New("the Docker Engine is not a swarm manager: run the takeover on the managers' hosts only")
	case s.Cluster == nil || s.Cluster.ID == "":
		return nil, fmt.Errorf("the Docker swarm has no quorum: restore it first: %s", s.Error)
	}
	root, err := ca.ParseRoot([]byte(info.Swarm.Cluster.TLSInfo.TrustRoot), time.Now())
	if err != nil {
		return nil, fmt.Errorf("the swarm's root CA is unsupported: %w", err)
	}
	paths, err := controlSockets()
	for _, path := range paths {
		var conn *grpc.ClientConn
		if conn, err = dialControl(ctx, path, root, info.Swarm.NodeID); err == nil {
			return &Engine{info, conn, api.NewControlClient(conn)}, nil
		}
	}
	return nil, errors.Join(errors.New("cannot open dockerd's swarm/control.sock: run swarmd as root on the engine's host, outside a container"), err)
}

// controlSockets lists the control sockets in this network namespace. Their location
// depends on dockerd's --exec-root, which its API does not reveal.
func controlSockets() ([]string, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	sockets, err := proc.NetUNIX()
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, s := range sockets.Rows {
		if strings.HasSuffix(s.Path, "/swarm/control.sock") && !slices.Contains(paths, s.Path) {
			paths = append(paths, s.Path)
		}
	}
	return paths, nil
}

// dialControl connects to a control socket and verifies that nodeID serves it.
func dialControl(ctx context.Context, path string, root *ca.Root, nodeID string) (*grpc.ClientConn, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := client.Dial("dockerd", ca.JoinCredentials(root, time.Now), grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}))
	if err != nil {
		return nil, err
	}
	var server peer.Peer
	_, err = api.NewHealthClient(conn).Check(ctx, &api.HealthCheckRequest{Service: "ControlAPI"}, grpc.Peer(&server))
	if got, _ := server.AuthInfo.(ca.Peer); err == nil && got.NodeID != nodeID {
		err = fmt.Errorf("%s belongs to another engine", path)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// JoinAddr returns the address through which an engine joined its swarm, or "" if it
// initialized the swarm or its state is unreadable.
func JoinAddr(info system.Info) string {
	var state struct{ RemoteAddr string }
	data, err := os.ReadFile(filepath.Join(info.DockerRootDir, "swarm", "docker-state.json"))
	if err != nil || json.Unmarshal(data, &state) != nil {
		return ""
	}
	return state.RemoteAddr
}

// Close closes the connection.
func (e *Engine) Close() { _ = e.conn.Close() }

// Dismissed reports whether Docker has removed the swarmd with the given identity from
// the swarm. If it was only demoted, Dismissed completes the removal.
func (e *Engine) Dismissed(ctx context.Context, clusterID, nodeID string) bool {
	if e.info.Swarm.Cluster.ID != clusterID {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r, err := e.control.GetNode(ctx, &api.GetNodeRequest{NodeId: nodeID})
	if err != nil {
		return status.Code(err) == codes.NotFound
	}
	return r.GetNode().GetSpec().GetDesiredRole() == api.NodeRole_WORKER && removeNode(ctx, e.control, nodeID) == nil
}

// objects lists the swarm's objects. Secret values and private keys are redacted.
func (e *Engine) objects(ctx context.Context) (*api.StoreSnapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	clusters, errClusters := e.control.ListClusters(ctx, &api.ListClustersRequest{})
	nodes, errNodes := e.control.ListNodes(ctx, &api.ListNodesRequest{})
	tasks, errTasks := e.control.ListTasks(ctx, &api.ListTasksRequest{})
	services, errServices := e.control.ListServices(ctx, &api.ListServicesRequest{})
	networks, errNetworks := e.control.ListNetworks(ctx, &api.ListNetworksRequest{})
	secrets, errSecrets := e.control.ListSecrets(ctx, &api.ListSecretsRequest{})
	configs, errConfigs := e.control.ListConfigs(ctx, &api.ListConfigsRequest{})
	resources, errResources := e.control.ListResources(ctx, &api.ListResourcesRequest{})
	volumes, errVolumes := e.control.ListVolumes(ctx, &api.ListVolumesRequest{})
	if status.Code(errVolumes) == codes.Unimplemented { // before Docker 23
		errVolumes = nil
	}
	if err := errors.Join(errClusters, errNodes, errTasks, errServices, errNetworks, errSecrets, errConfigs, errResources, errVolumes); err != nil {
		return nil, fmt.Errorf("read the swarm's objects: %w", err)
	}
	return &api.StoreSnapshot{
		Clusters: clusters.GetClusters(), Nodes: nodes.GetNodes(), Tasks: tasks.GetTasks(), Services: services.GetServices(),
		Networks: networks.GetNetworks(), Secrets: secrets.GetSecrets(), Configs: configs.GetConfigs(),
		Resources: resources.GetResources(), Volumes: volumes.GetVolumes(),
	}, nil
}
