package cli

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
)

// releasesConn reports other versions for a manager and its leader, and counts the requests for the former.
type releasesConn struct {
	grpc.ClientConnInterface
	manager string
	leader  string // empty if the manager leads
	asked   int
}

func (c *releasesConn) Invoke(ctx context.Context, method string, request, response any, o ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, request, response, o...)
	switch r := response.(type) {
	case *skep.StatusResponse:
		c.asked++
		r.Version, r.Leader = c.manager, c.leader == ""
	case *api.ListNodesResponse:
		for _, n := range r.Nodes {
			n.Description.Engine.EngineVersion = c.leader
		}
	}
	return err
}

func TestCommandsThatAnOldManagerWouldMisreadAreRefused(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: web}}", "--compose")
		s.write("stack.yml", "services: {web: {image: 'web:2'}}")
		socket, file := s.Machine(s.via).Socket(), s.dir+"/stack.yml"
		deploy := "stack deploy app --compose --resolve-image never -c " + file
		previous := oldestRelease.String() + ".0+abc"
		for _, conn := range []*releasesConn{{manager: "0.11.0+abc"}, {manager: "dev"}, {manager: previous, leader: "0.11.0+abc"}} {
			conn.ClientConnInterface = socket
			for line, exit := range map[string]int{
				deploy:                               ExitError,
				"up -papp --pull never -f " + file:   ExitError,
				"stack rollback app --yes":           ExitError,
				"stack move app --yes --to " + s.via: ExitError,
				"volume restore --stack app --yes":   ExitError,
				"node drain --silence 1h " + s.via:   ExitError,
				"service run --user root app_web":    exitNoStatus,
			} {
				ctlOver(s.t.Context(), conn, strings.Fields(line)...).expect(s.t, exit, errTooOld.Error())
			}
			ctlOver(s.t.Context(), conn, "cluster", "unlock-key").lacks(s.t, "too old")
		}
		s.expectImages("web=web:latest")

		for _, leader := range []string{"", previous, "29.1.0"} {
			conn := &releasesConn{ClientConnInterface: socket, manager: previous, leader: leader}
			ctlOver(s.t.Context(), conn, "service", "ls").expect(s.t, ExitOK)
			if conn.asked > 0 {
				s.t.Error("a list has asked for the manager's version")
			}
			ctlOver(s.t.Context(), conn, strings.Fields(deploy)...).expect(s.t, ExitOK)
		}
	})
}

func TestOnlyAnUnknownMethodMeansThatAManagerIsTooOld(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		"unknown service skep.v1.Deploys":           errTooOld.Error(),
		"/skep.v1.Events/Stream is not served here": errTooOld.Error(),
		"node w1: its swarmd runs without --engine": "node w1: its swarmd runs without --engine",
	} {
		if got := new(connection).errorText(status.Error(codes.Unimplemented, message)); got != want {
			t.Errorf("%s: got %q, want %q", message, got, want)
		}
	}
}
