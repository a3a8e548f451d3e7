package takeover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"

	"skep/api"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// resumeInterval is how often Run looks for an interrupted demotion.
	resumeInterval = time.Second
	// removalProbeTimeout is short, because engines that have already left raft cannot wait long.
	removalProbeTimeout = 2 * time.Second
)

// Demoting reports whether the Docker managers are being removed and must not rejoin. A
// demotion that cannot complete expires with the grace period.
func (s *Server) Demoting() bool {
	r := recordOf(s.Store.Read())
	return len(r.Demoting) > 0 && s.Now().Before(r.GraceUntil)
}

// Run completes an interrupted demotion, until ctx is done. That step cannot wait for the
// operator: an engine that has left raft but is still a manager after 32 seconds tries to
// rejoin, and stops its containers if it cannot.
func (s *Server) Run(ctx context.Context) {
	c := command{s, func(step string) { s.Log.InfoContext(ctx, "resuming the takeover", slog.String("step", step)) }}
	for {
		select {
		case <-time.After(resumeInterval):
		case <-ctx.Done():
			return
		}
		if !s.Demoting() {
			continue
		}
		if leader, _ := s.find(member.leads); leader.docker {
			s.Raft().RequestLeadership()
		}
		if !s.Leading() || !s.running.TryLock() {
			continue
		}
		if hosts := demotingHosts(s.Store.Read()); len(hosts) > 0 {
			if err := c.demote(ctx, hosts); err != nil {
				s.Log.WarnContext(ctx, "failed to demote the Docker managers; retrying", slog.Any("error", err))
			}
		}
		s.running.Unlock()
	}
}

// demote removes the Docker managers from raft, and then pairs them with their hosts.
func (c command) demote(ctx context.Context, hosts map[string]host) error {
	for _, m := range c.removalOrder(ctx, hosts) {
		c.report("Demoting the Docker manager on %s", m.name)
		if err := c.remove(ctx, m); err != nil {
			return err
		}
	}
	c.report("Switching to native raft")
	return c.Store.Update(ctx, func(tx *store.Tx) error { return pairEngines(tx, hosts, c.Raft().Status().Members) })
}

// removalOrder returns the Docker managers of hosts that are still in raft. Unreachable ones come
// first, because the quorum may need the others until then.
func (c command) removalOrder(ctx context.Context, hosts map[string]host) []member {
	var unreachable, reachable []member
	for _, m := range c.members() {
		if _, planned := hosts[m.GetNodeId()]; !planned {
			continue
		}
		probeCtx, cancel := context.WithTimeout(ctx, removalProbeTimeout)
		if c.probe(probeCtx, m) {
			reachable = append(reachable, m)
		} else {
			unreachable = append(unreachable, m)
		}
		cancel()
	}
	return append(unreachable, reachable...)
}

// remove takes a Docker manager out of raft and makes it stop. It learns of its removal
// only when one of its messages is rejected, so heartbeats prompt it to send one.
func (c command) remove(ctx context.Context, m member) error {
	if err := poll(ctx, callTimeout, func(ctx context.Context) error { return c.Raft().RemoveMember(ctx, m.GetRaftId()) }); err != nil {
		return err
	}
	self := c.Raft().Status()
	heartbeat := &api.ProcessRaftMessageRequest{Message: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &self.ID, To: &m.RaftId, Term: &self.Term}}
	return poll(ctx, callTimeout, func(ctx context.Context) error {
		if c.call(ctx, m, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := api.NewRaftClient(conn).ProcessRaftMessage(ctx, heartbeat)
			return err
		}) == nil {
			return fmt.Errorf("the Docker manager on %s has not stopped: run the command again", m.name)
		}
		return nil
	})
}

// pairEngines turns every Docker manager into the worker half of a pair. None of them may
// be among members.
func pairEngines(tx *store.Tx, hosts map[string]host, members []*api.RaftMember) error {
	changed := model.Errorf(model.Precondition, "the managers changed during the takeover: run the command again")
	for _, m := range members {
		if n, _ := tx.Nodes.Get(m.GetNodeId()); IsDockerManager(n) {
			return changed
		}
	}
	var stale []*api.Task
	for _, engine := range dockerManagers(tx.Snapshot) {
		h := hosts[engine.GetId()]
		swarmd, ok := tx.Nodes.Get(h.swarmd)
		if !ok {
			return changed
		}
		link := pair.Record{Swarmd: h.swarmd, Manager: true}
		if h.redirect.To != "" {
			link.Redirect = h.redirect
			stale = append(stale, socketTasks(tx.Snapshot, engine, h.redirect.From)...)
		}
		swarmd = pair.WithSpec(pair.WithRecord(swarmd, pair.Record{Engine: engine.GetId()}), engine.GetSpec())
		engine = pair.WithRecord(engine, link)
		engine.Role, engine.Spec.DesiredRole = api.NodeRole_WORKER, api.NodeRole_WORKER
		if err := errors.Join(tx.Update(swarmd), tx.Update(engine)); err != nil {
			return err
		}
	}
	if err := holdByDefault(tx); err != nil {
		return err
	}
	return enter(tx, finished, stale...)
}
