package cli

import (
	"context"
	"testing"

	"skep/api/skep"
)

// olderLeader ignores the fields that its release did not have.
type olderLeader struct {
	skep.UnimplementedHeldJobsServer
	skep.UnimplementedMaintenanceServer
}

func (olderLeader) CreateHeldJob(context.Context, *skep.CreateHeldJobRequest) (*skep.RunResponse, error) {
	return &skep.RunResponse{ServiceId: "job"}, nil
}

func (olderLeader) Drain(context.Context, *skep.DrainRequest) (*skep.DrainResponse, error) {
	return &skep.DrainResponse{}, nil
}

func TestOptionsThatAnOlderLeaderIgnoresAreErrors(t *testing.T) {
	bubble(t, 1, 1, func(t *testing.T, s *swarm) {
		s.must("service create db --detach --image db:1 --no-resolve-image")
		skep.RegisterHeldJobsServer(s.conn, olderLeader{})
		skep.RegisterMaintenanceServer(s.conn, olderLeader{})
		s.ctl("service", "run", "--user", "root", "db").expect(t, 125, "nothing was run, because the leader is too old")
		s.ctl("node", "drain", "--silence", "1h", "w1").expect(t, ExitError, "the leader predates --silence")
	})
}
