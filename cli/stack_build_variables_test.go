package cli

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
)

// withoutDeployList never answers a request for a stack's deploys.
type withoutDeployList struct{ grpc.ClientConnInterface }

func (c withoutDeployList) Invoke(ctx context.Context, method string, request, response any, o ...grpc.CallOption) error {
	if _, lists := request.(*skep.ListDeploysRequest); lists {
		<-ctx.Done()
		return status.FromContextError(ctx.Err()).Err()
	}
	return c.ClientConnInterface.Invoke(ctx, method, request, response, o...)
}

func TestUnsetBuildVariableNeedsTheRecordOfTheLastBuild(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		plan := func(conn grpc.ClientConnInterface, value string) result {
			s.write("stack.yml", `services: {web: {build: {context: ., args: {URL: "`+value+`"}}}}`)
			return ctlOver(s.t.Context(), conn, "stack", "plan", "app", "--compose", "--resolve-image", "never", "-c", s.dir+"/stack.yml")
		}
		conn := s.Machine(s.via).Socket()
		plan(withoutDeployList{conn}, "$UNSET_URL").expect(s.t, command.ExitUnavailable, "no answer within")

		const passed = "no node can run a built image" // the next step, since this swarm has no engine
		plan(withoutDeployList{conn}, "written").expect(s.t, command.ExitError, passed)
		plan(withoutDeploys{conn}, "$UNSET_URL").expect(s.t, command.ExitError, passed)
	})
}
