package cli

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/servicecmd"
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
		previous := command.OldestRelease.String() + ".0+abc"
		for _, conn := range []*releasesConn{{manager: "0.11.0+abc"}, {manager: "dev"}, {manager: previous, leader: "0.11.0+abc"}} {
			conn.ClientConnInterface = socket
			for line, exit := range map[string]int{
				deploy:                               command.ExitError,
				"up -papp --pull never -f " + file:   command.ExitError,
				"stack rollback app --yes":           command.ExitError,
				"stack move app --yes --to " + s.via: command.ExitError,
				"volume restore --stack app --yes":   command.ExitError,
				"node drain --silence 1h " + s.via:   command.ExitError,
				"service run --user root app_web":    servicecmd.ExitNoStatus,
			} {
				ctlOver(s.t.Context(), conn, strings.Fields(line)...).expect(s.t, exit, command.ErrTooOld.Error())
			}
			ctlOver(s.t.Context(), conn, "cluster", "unlock-key").lacks(s.t, "too old")
		}
		s.expectImages("web=web:latest")

		for _, leader := range []string{"", previous, "29.1.0"} {
			conn := &releasesConn{ClientConnInterface: socket, manager: previous, leader: leader}
			ctlOver(s.t.Context(), conn, "service", "ls").expect(s.t, command.ExitOK)
			if conn.asked > 0 {
				s.t.Error("a list has asked for the manager's version")
			}
			ctlOver(s.t.Context(), conn, strings.Fields(deploy)...).expect(s.t, command.ExitOK)
		}
	})
}
