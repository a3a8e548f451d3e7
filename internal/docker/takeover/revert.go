package takeover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/network/ingress"
	"skep/internal/service/fit"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// Revert implements skep.TakeoverServer.
func (s *Server) Revert(r *skep.TakeoverRequest, stream grpc.ServerStreamingServer[skep.TakeoverProgress]) error {
	c, end, err := s.begin(stream)
	if err != nil {
		return err
	}
	defer end()
	ctx, state := stream.Context(), s.Store.Read()
	if !Mixed(state) {
		hosts, blockers := s.hosts(ctx)
		if blockers = append(blockers, revertBlockers(state)...); len(blockers) > 0 {
			return blocked("revert", blockers)
		}
		if r.GetDryRun() {
			c.describeJoinAddrs(state, hosts)
		}
	}
	if r.GetDryRun() {
		c.describeRevert(state)
		return nil
	}
	// There is nothing to restore if Skep has never led.
	if leader, _ := c.find(member.leads); !leader.docker || recordOf(state).Phase != none {
		if err := c.restoreDockerManagers(ctx); err != nil {
			return err
		}
	}
	return c.removeSkepManagers(ctx, stream)
}

// pairedManagers returns the engines that are paired with a manager.
func pairedManagers(s *store.Snapshot) []*api.Node {
	return nodesWhere(s, func(n *api.Node) bool { return pair.RecordOf(n).Manager })
}

// revertBlockers returns what prevents handing a native swarm to Docker.
func revertBlockers(s *store.Snapshot) []string {
	blockers := featuregate.RevertBlockers(featuregate.Table(), s)
	blockers = append(blockers, stagingBlockers(s)...)
	engines := pairedManagers(s)
	if len(engines) == 0 {
		blockers = append(blockers, "no manager has a Docker Engine: start one with --engine")
	}
	for _, n := range engines {
		if !isReady(n) {
			blockers = append(blockers, fmt.Sprintf("the engine on %s is not ready: start it, or demote the node", nameOf(n)))
		}
		blockers = append(blockers, pauseBlockers(n, socketTasks(s, n, pair.RecordOf(n).Redirect.From))...)
	}
	slices.Sort(blockers)
	return blockers
}

// stagingBlockers names the updates that are preparing a task. Docker would start it beside the old one.
func stagingBlockers(s *store.Snapshot) []string {
	var blockers []string
	for svc := range s.Services.All() {
		if slices.ContainsFunc(slices.Collect(s.TasksOf(svc.GetId())), fit.Staged) {
			blockers = append(blockers, fmt.Sprintf("service %s is being updated: wait, or run 'swarmctl service rollback %[1]s'", store.NameOf(svc)))
		}
	}
	return blockers
}

func redirectedTasks(s *store.Snapshot) []*api.Task {
	var tasks []*api.Task
	for _, engine := range pairedManagers(s) {
		tasks = append(tasks, socketTasks(s, engine, pair.RecordOf(engine).Redirect.From)...)
	}
	return tasks
}

func (c command) describeRevert(state *store.Snapshot) {
	if down := nodesWhere(state, isDown); len(down) > 0 && !Mixed(state) {
		c.report("These nodes are down, so they will not learn Docker's addresses and must join again: %s", namesOf(down))
	}
	for _, warning := range []string{dualStackWarning(state), retargetedPortsWarning(state), claimsWarning(state)} {
		if warning != "" {
			c.report("Warning: %s", warning)
		}
	}
	if names := retargetedServices(state); len(names) > 0 {
		c.report("Warning: Skep changed the target of an ingress port of %s, which Docker cannot keep open when it replaces "+
			"the tasks: after the revert, scale each to 0 and back", strings.Join(names, ", "))
	}
	c.report("Docker will manage the swarm on %s, and swarmd will exit there", namesOf(append(dockerManagers(state), pairedManagers(state)...)))
	for _, t := range append(staleTasks(state), redirectedTasks(state)...) {
		c.report("%s", describeRestart(t))
	}
}

// retargetedServices names the services whose tasks list earlier targets of their ports, sorted.
func retargetedServices(s *store.Snapshot) []string {
	var names []string
	for t := range s.Tasks.All() {
		if isActive(t) && ingress.Extended(t) {
			names = append(names, t.GetServiceAnnotations().GetName())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// describeJoinAddrs warns of engines that would try to rejoin through a former manager.
func (c command) describeJoinAddrs(state *store.Snapshot, hosts map[string]host) {
	for _, engine := range pairedManagers(state) {
		addr := hosts[engine.GetId()].joinAddr
		ip, _, _ := net.SplitHostPort(addr)
		if _, ok := c.find(func(m member) bool { return strings.HasPrefix(m.GetAddr(), net.JoinHostPort(ip, "")) }); addr != "" && !ok {
			c.report("Warning: %s joined the swarm through %s; if that is no longer a manager and dockerd has run ever since, restart dockerd first", nameOf(engine), addr)
		}
	}
}

// restoreDockerManagers returns the swarm to the trial phase, with a Docker leader.
func (c command) restoreDockerManagers(ctx context.Context) error {
	if err := c.lead(ctx); err != nil {
		return err
	}
	if err := poll(ctx, stepTimeout, func(context.Context) error {
		if !c.Raft().Compact() {
			return errors.New("the raft log was not compacted: see this manager's log")
		}
		return nil
	}); err != nil {
		return err
	}
	if err := c.Store.Update(ctx, promoteEngines); err != nil {
		return err
	}
	var successor member
	// A promoted engine makes one attempt to join raft, at the address through which it once
	// joined the swarm, and stops its containers if that fails. So older engines go first.
	engines := dockerManagers(c.Store.Read())
	slices.SortFunc(engines, func(a, b *api.Node) int {
		return a.GetMeta().GetCreatedAt().AsTime().Compare(b.GetMeta().GetCreatedAt().AsTime())
	})
	for _, engine := range engines {
		c.report("Waiting for the Docker manager on %s", nameOf(engine))
		if _, err := store.Edit(ctx, c.Store, engine.GetId(), nil, func(n *api.Node) error {
			n.Spec = pair.WithRecord(n, pair.Record{}).Spec // release the promotion
			return nil
		}); err != nil {
			return err
		}
		if err := poll(ctx, stepTimeout, c.caughtUp(engine)); err != nil {
			return err
		}
		successor, _ = c.find(hasNodeID(engine.GetId()))
	}
	if err := c.replaceStaleTasks(ctx); err != nil {
		return err
	}
	// The transfer ends every session, and Skep's managers are about to go.
	c.Steer(preferDocker)
	defer c.Steer(noPreference)
	c.awaitSessions(ctx)
	select {
	case <-time.After(steerDelay):
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := c.enter(ctx, trial); err != nil {
		return err
	}
	c.report("Transferring leadership to the Docker manager on %s", successor.name)
	return poll(ctx, stepTimeout, func(ctx context.Context) error { return c.Raft().TransferLeadership(ctx, successor.GetRaftId()) })
}

// caughtUp returns a check that engine is a raft member and has the log up to now.
func (c command) caughtUp(engine *api.Node) func(context.Context) error {
	goal := c.Raft().Status().Commit
	return func(context.Context) error {
		if m, _ := c.find(hasNodeID(engine.GetId())); !m.reachable() || c.Raft().Status().Match[m.GetRaftId()] < goal {
			return fmt.Errorf("the Docker manager on %s has not caught up: check dockerd and its port, then run the command again", nameOf(engine))
		}
		return nil
	}
}

// promoteEngines dissolves all pairs and gives the managers' engines their role back.
func promoteEngines(tx *store.Tx) error {
	if blockers := revertBlockers(tx.Snapshot); !Mixed(tx.Snapshot) && len(blockers) > 0 {
		return blocked("revert", blockers)
	}
	stale := redirectedTasks(tx.Snapshot)
	for _, n := range nodesWhere(tx.Snapshot, func(n *api.Node) bool { return pair.PartnerID(n) != "" }) {
		next := pair.WithRecord(n, pair.Record{})
		switch {
		case pair.Hidden(n):
			next.Spec.Availability = api.NodeSpec_DRAIN // or Docker would assign it containers
		case pair.RecordOf(n).Manager:
			next = pair.WithRecord(n, pair.Record{Held: true})
			next.Role, next.Spec.DesiredRole = api.NodeRole_MANAGER, api.NodeRole_MANAGER
		}
		if err := tx.Update(next); err != nil {
			return err
		}
	}
	// Docker reads revoked certificates from the cluster object, not from tombstones.
	for _, cluster := range slices.Collect(tx.Clusters.All()) {
		if err := tx.Update(model.WithRemovedNodes(model.Shallow(cluster), tx.Resources.All())); err != nil {
			return err
		}
	}
	if err := featuregate.ForgetRelease(tx); err != nil {
		return err
	}
	return enter(tx, reverting, stale...)
}

// removeSkepManagers has the Docker leader remove the Skep managers. Unreachable ones go
// first, which preserves the quorum. This one goes last, and can only demote itself; see
// [Engine.Dismissed] for the rest.
func (c command) removeSkepManagers(ctx context.Context, stream grpc.ServerStreamingServer[skep.TakeoverProgress]) error {
	var others []*api.Node
	for _, n := range nodesWhere(c.Store.Read(), func(n *api.Node) bool { return model.RunsSwarmd(n) && n.GetRole() == api.NodeRole_MANAGER }) {
		switch m, ok := c.find(hasNodeID(n.GetId())); {
		case n.GetId() == c.NodeID:
		case ok && c.probe(ctx, m):
			others = append(others, n)
		default:
			others = slices.Insert(others, 0, n)
		}
	}
	for _, n := range others {
		c.report("Removing the Skep manager %s", nameOf(n))
		if err := c.onDockerLeader(ctx, n.GetId(), removeNode); err != nil {
			return err
		}
	}
	if err := stream.Send(&skep.TakeoverProgress{Message: "Removing this manager", Exiting: true}); err != nil {
		return err
	}
	return c.onDockerLeader(ctx, c.NodeID, demoteNode)
}

// onDockerLeader retries an operation on a node until it succeeds.
func (c command) onDockerLeader(ctx context.Context, id string, op func(context.Context, api.ControlClient, string) error) error {
	return poll(ctx, stepTimeout, func(ctx context.Context) error {
		leader, _ := c.find(member.leads)
		if !leader.docker {
			return errors.New("no Docker manager is the leader: run the command again")
		}
		return c.call(ctx, leader, func(ctx context.Context, conn *grpc.ClientConn) error { return op(ctx, api.NewControlClient(conn), id) })
	})
}

func demoteNode(ctx context.Context, control api.ControlClient, id string) error {
	r, err := control.GetNode(ctx, &api.GetNodeRequest{NodeId: id})
	n := r.GetNode()
	if err != nil || n.GetManagerStatus() == nil || n.GetSpec().GetDesiredRole() == api.NodeRole_WORKER {
		return err
	}
	n.Spec.DesiredRole = api.NodeRole_WORKER
	_, err = control.UpdateNode(ctx, &api.UpdateNodeRequest{NodeId: id, NodeVersion: n.GetMeta().GetVersion(), Spec: n.GetSpec()})
	return err
}

// removeNode demotes a node, and removes it once it has left raft. Until then it fails.
func removeNode(ctx context.Context, control api.ControlClient, id string) error {
	r, err := control.GetNode(ctx, &api.GetNodeRequest{NodeId: id})
	if r.GetNode().GetManagerStatus() != nil {
		return errors.Join(fmt.Errorf("%s is still a raft member", nameOf(r.GetNode())), demoteNode(ctx, control, id))
	}
	if err == nil {
		_, err = control.RemoveNode(ctx, &api.RemoveNodeRequest{NodeId: id, Force: true})
	}
	if status.Code(err) == codes.NotFound {
		return nil
	}
	return err
}
