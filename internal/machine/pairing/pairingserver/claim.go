package pairingserver

import (
	"context"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// claim is a permissible request by a swarmd to be paired with an engine.
type claim struct {
	swarmd, engine *api.Node
	record         pair.Record // to store on the engine
	joinedDrained  bool
}

func newClaim(ctx context.Context, s *store.Snapshot, r *skep.PairRequest) (claim, error) {
	swarmd, err := callerNode(ctx, s)
	if err != nil {
		return claim{}, err
	}
	engine, err := findEngine(s, r.GetEngineNodeId())
	if err != nil {
		return claim{}, err
	}
	// A worker that is down may be succeeded, for example after it lost its state directory.
	owner, owned := s.Nodes.Get(pair.RecordOf(engine).Swarmd)
	if owned && owner.GetId() != swarmd.GetId() && (!isWorker(owner) || owner.GetStatus().GetState() != api.NodeStatus_DOWN) {
		return claim{}, model.Errorf(model.Denied, "the engine (node %s) is paired with another swarmd: stop that swarmd, and demote the node if it is a manager", engine.GetId())
	}
	record := pair.Record{Swarmd: swarmd.GetId(), Manager: calledByManager(ctx, swarmd)}
	record.Images = pair.Images{Served: r.GetServesImages(), Problem: r.GetImagesProblem()}
	record.Images = imagesOf(s, engine, record)
	record.ServesLoopback = r.GetServesLoopback()
	record.Needs = pair.RecordOf(engine).Needs
	record.StoppingUntil = pair.RecordOf(engine).StoppingUntil
	if record.Manager && r.GetApiSocket() != "" {
		record.Redirect = pair.Redirect{
			From: r.GetEngineSocket(), To: r.GetApiSocket(), SocketID: r.GetApiSocketId(),
			ReadTo: r.GetReadSocket(), ReadSocketID: r.GetReadSocketId(),
		}
	}
	return claim{swarmd: swarmd, engine: engine, record: record, joinedDrained: r.GetJoinedDrained()}, nil
}

// findEngine returns a node that can be the engine of a pair.
func findEngine(s *store.Snapshot, id string) (*api.Node, error) {
	engine, ok := s.Nodes.Get(id)
	switch {
	case !ok:
		return nil, model.Errorf(model.NotFound, "the engine (node %.80q) belongs to another swarm or was removed from this one: run 'docker swarm leave' on it, and swarmd will join it", id)
	case !isWorker(engine) || model.RunsSwarmd(engine) || pair.Hidden(engine):
		return nil, model.Errorf(model.Denied, "node %s is a manager or a swarmd: only a Docker Engine that is a worker can be paired", engine.GetId())
	}
	return engine, nil
}

// isWorker reports whether n is a worker that is not being promoted.
func isWorker(n *api.Node) bool {
	return n.GetRole() == api.NodeRole_WORKER && n.GetSpec().GetDesiredRole() == api.NodeRole_WORKER
}

// linked reports whether the two nodes are already a pair.
func (c claim) linked() bool {
	return pair.PartnerID(c.swarmd) == c.engine.GetId() && pair.PartnerID(c.engine) == c.swarmd.GetId()
}

// stored reports whether granting the claim would change nothing.
func (c claim) stored() bool { return c.linked() && pair.RecordOf(c.engine) == c.record }

// writes returns the updated objects that grant the claim.
func (c claim) writes(s *store.Snapshot, onlyManager string) []store.Object {
	if c.linked() {
		return setRecord(s, c.engine, c.record)
	}
	// The pair gets the labels of both halves. The engine's settings take precedence.
	spec := &api.NodeSpec{}
	proto.Merge(spec, c.swarmd.GetSpec())
	proto.Merge(spec, &api.NodeSpec{Annotations: c.engine.GetSpec().GetAnnotations()})
	// An operator may have changed the availability since swarmd joined the engine.
	drainedForPairing := c.joinedDrained && c.engine.GetSpec().GetAvailability() == api.NodeSpec_DRAIN
	if !drainedForPairing {
		spec.Availability = c.engine.GetSpec().GetAvailability()
	}
	writes := append(unlinkPartner(s, c.swarmd), unlinkPartner(s, c.engine)...)
	writes = append(writes, stopStaleTasks(s, c.engine, c.record)...)
	return append(writes,
		pair.WithSpec(pair.WithRecord(c.swarmd, pair.Record{Engine: c.engine.GetId(), OnlyManager: onlyManager}), spec),
		pair.WithSpec(pair.WithRecord(c.engine, c.record), spec))
}
