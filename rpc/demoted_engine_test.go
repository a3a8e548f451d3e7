package rpc

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/ca"
	"skep/client"
)

func TestOnlyADemotedEngineWaitsForTheRefusalOfItsJoin(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	s.node(t, "worker", api.NodeRole_WORKER)
	addr := s.remote(t, Config{}, func(r grpc.ServiceRegistrar) {
		api.RegisterRaftMembershipServer(r, api.UnimplementedRaftMembershipServer{})
	})
	join := func(ctx context.Context, node string, certified api.NodeRole) codes.Code {
		conn, err := client.Dial(addr, s.identity(t, node, org, certified).ClientCredentials(ca.ManagerOU))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		_, err = api.NewRaftMembershipClient(conn).Join(ctx, &api.JoinRequest{})
		return status.Code(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), renewalWait-time.Second)
	defer cancel()
	for caller, got := range map[string]codes.Code{
		"a worker":         join(ctx, "worker", api.NodeRole_WORKER),
		"a removed engine": join(ctx, "removed", api.NodeRole_MANAGER),
		"a demoted swarmd": join(metadata.AppendToOutgoingContext(ctx, ca.VersionMetadata, "0.13.0"), "worker", api.NodeRole_MANAGER),
	} {
		if got != codes.PermissionDenied {
			t.Errorf("%s got %v, want a refusal", caller, got)
		}
	}

	ctx, cancel = context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if got := join(ctx, "worker", api.NodeRole_MANAGER); got == codes.PermissionDenied {
		t.Error("a demoted engine was refused before it could renew its certificate")
	}
}
