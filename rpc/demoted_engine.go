package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	"skep/api"
	"skep/ca"
)

// renewalWait is how long a demoted Docker manager gets to renew its certificate. It is less than the 25 seconds for
// which Docker waits for an answer, so that dockerd's log shows the reason for the refusal.
const renewalWait = 20 * time.Second

// awaitRenewal delays the refusal of a Join from a Docker Engine that has missed its demotion. A refusal stops its
// containers and its agent, and it then starts again with the same certificate, for ever. While it waits, its agent
// learns of the demotion and gets a worker's certificate.
func (s *server) awaitRenewal(ctx context.Context) {
	if !s.calledByDemotedEngine(ctx) {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(renewalWait):
	}
}

func (s *server) calledByDemotedEngine(ctx context.Context) bool {
	runsSwarmd := len(metadata.ValueFromIncomingContext(ctx, ca.VersionMetadata)) > 0
	if runsSwarmd {
		return false
	}
	id, err := s.identify(ctx)
	if err != nil || id.Local || !id.Is(ca.ManagerOU) {
		return false
	}
	if id.Forwarder != "" {
		return false // the forwarder delays its answer
	}
	role, err := s.storedRole(id)
	return err == nil && role == api.NodeRole_WORKER
}
