package manager

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"skep/api"
)

// dockerManager answers from its own view of the swarm, and has none of Skep's services.
type dockerManager struct {
	api.UnimplementedControlServer
	role      api.NodeRole // the desired role of any node that is asked for
	hasLeader bool
}

func (d dockerManager) GetNode(context.Context, *api.GetNodeRequest) (*api.GetNodeResponse, error) {
	return &api.GetNodeResponse{Node: &api.Node{Spec: &api.NodeSpec{DesiredRole: d.role}}}, nil
}

func (d dockerManager) ListNodes(context.Context, *api.ListNodesRequest) (*api.ListNodesResponse, error) {
	leader := &api.Node{Id: "docker", ManagerStatus: &api.ManagerStatus{Addr: "leader", Leader: d.hasLeader}}
	return &api.ListNodesResponse{Nodes: []*api.Node{leader}}, nil
}

func (d dockerManager) connect(t *testing.T) (*grpc.ClientConn, error) {
	t.Helper()
	listener, server := bufconn.Listen(1<<16), grpc.NewServer()
	api.RegisterControlServer(server, d)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return grpc.NewClient("passthrough:///docker", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
}

func TestDockerLeaderDecidesAboutADemotion(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		roleOnLeader api.NodeRole
		hasLeader    bool
		want         codes.Code
	}{
		"still a manager":   {api.NodeRole_MANAGER, true, codes.OK},
		"the follower lags": {api.NodeRole_WORKER, true, codes.PermissionDenied},
		"no leader":         {api.NodeRole_MANAGER, false, codes.Unavailable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			follower, err := dockerManager{role: api.NodeRole_MANAGER, hasLeader: test.hasLeader}.connect(t)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = follower.Close() }()
			dial := func(addr string) (*grpc.ClientConn, error) {
				if addr != "leader" {
					t.Errorf("dialed %s", addr)
				}
				return dockerManager{role: test.roleOnLeader}.connect(t)
			}
			if err := refuseIfDemoted(t.Context(), follower, dial, "swarmd"); status.Code(err) != test.want {
				t.Errorf("got %v, want %s", err, test.want)
			}
		})
	}
}
