package controlapi

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/access"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// checkOldJobRun rejects the unchanged update that 'job run' of swarmctl 0.2.0 sends for a scheduled job. It
// would start no run, and the command would report success. Deployments also send unchanged updates, which
// must succeed.
func checkOldJobRun(ctx context.Context, old *api.Service, spec *api.ServiceSpec) error {
	method, _ := grpc.Method(ctx)
	bySwarmctl := method == api.Control_UpdateService_FullMethodName &&
		strings.HasPrefix(access.UserAgent(ctx), "swarmctl/")
	if state.Scheduled(spec) && bySwarmctl && proto.Equal(model.RedactService(old).GetSpec(), spec) {
		return model.Errorf(model.Precondition, "job %q has a schedule, so this swarmctl cannot start a run: "+
			"use 'swarmctl job run' of version 0.3.0 or later", store.NameOf(old))
	}
	return nil
}
