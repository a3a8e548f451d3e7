package takeover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

const (
	// reachTimeout is how long nodes get to connect to a Skep manager.
	reachTimeout = 40 * time.Second
	// A node gets steerDelay to receive the new manager weights before it is disconnected.
	// That repeats at an interval that stays within the dispatcher's rate limit.
	steerDelay, steerInterval = time.Second, 9 * time.Second
	// rewriteBytes is the size of one transaction of rewriteState.
	rewriteBytes = 256 << 10
)

// Finish implements skep.TakeoverServer.
func (s *Server) Finish(r *skep.TakeoverRequest, stream grpc.ServerStreamingServer[skep.TakeoverProgress]) error {
	c, end, err := s.begin(stream)
	if err != nil {
		return err
	}
	defer end()
	ctx, state := stream.Context(), s.Store.Read()
	if phaseOf(state) == finished {
		return nil
	}
	if phaseOf(state) == finishing {
		c.awaitHosts(ctx)
		state = s.Store.Read()
	}
	hosts, blockers := s.planFinish(ctx)
	if len(blockers) > 0 {
		return blocked("finish", blockers)
	}
	if r.GetDryRun() {
		c.describeFinish(state, hosts)
		return nil
	}
	if err := c.lead(ctx); err != nil {
		return err
	}
	if Mixed(state) {
		if err := c.replaceDockerManagers(ctx, hosts); err != nil {
			return err
		}
	}
	if err := c.awaitWorkerCertificates(ctx, hosts); err != nil {
		return err
	}
	// A Docker manager that has missed its removal calls elections, whose term can end this manager's leadership.
	if err := c.lead(ctx); err != nil {
		return err
	}
	return c.replaceStaleTasks(ctx)
}

// awaitWorkerCertificates waits until the engines have acted on their demotion.
func (c command) awaitWorkerCertificates(ctx context.Context, hosts map[string]host) error {
	c.report("Waiting for the engines to reconnect as workers")
	return poll(ctx, stepTimeout, func(context.Context) error {
		if late := nodesWhere(c.Store.Read(), func(n *api.Node) bool {
			_, paired := hosts[n.GetId()]
			return paired && n.GetCertificate().GetRole() != api.NodeRole_WORKER
		}); len(late) > 0 {
			return fmt.Errorf("%s did not reconnect: see dockerd's log there, restart dockerd if its swarm has exited with an error, and run the command again", namesOf(late))
		}
		return nil
	})
}

// planFinish returns the hosts by engine ID, and what prevents finishing.
func (s *Server) planFinish(ctx context.Context) (hosts map[string]host, blockers []string) {
	if hosts, blockers = s.hosts(ctx); len(blockers) > 0 {
		return nil, blockers
	}
	state := s.Store.Read()
	for _, engine := range dockerManagers(state) {
		h, ok := hosts[engine.GetId()]
		switch tasks := socketTasks(state, engine, h.redirect.From); {
		case !ok:
			blockers = append(blockers, "start swarmd with --takeover on "+nameOf(engine))
		case len(tasks) > 0 && h.redirect.To == "":
			blockers = append(blockers, fmt.Sprintf("restart swarmd on %s with --listen-docker-api, because %s mounts the Docker socket", nameOf(engine), model.TaskName(tasks[0])))
		default:
			blockers = append(blockers, pauseBlockers(engine, tasks)...)
		}
	}
	return hosts, blockers
}

// awaitHosts gives the engines time to respond after an interrupted command. One that has missed its own demotion
// hangs until its next election. The plan reports those that stay silent.
func (c command) awaitHosts(ctx context.Context) {
	announce := sync.OnceFunc(func() { c.report("Waiting up to %s for the managers and their engines to respond", reachTimeout) })
	_ = poll(ctx, reachTimeout, func(ctx context.Context) error {
		if _, blockers := c.hosts(ctx); len(blockers) > 0 {
			announce()
			return blocked("finish", blockers)
		}
		return nil
	})
}

func (c command) describeFinish(state *store.Snapshot, hosts map[string]host) {
	if down := nodesWhere(state, isDown); len(down) > 0 {
		c.report("These nodes are down, so their access to Skep cannot be tested, and they may have to join again: %s", namesOf(down))
	}
	stale := staleTasks(state)
	for _, engine := range dockerManagers(state) {
		c.report("swarmd will replace the Docker manager on %s", nameOf(engine))
		stale = append(stale, socketTasks(state, engine, hosts[engine.GetId()].redirect.From)...)
	}
	for _, t := range stale {
		c.report("%s", describeRestart(t))
	}
	if notice := holdNotice(state); notice != "" {
		c.report("%s", notice)
	}
}

func (c command) replaceDockerManagers(ctx context.Context, hosts map[string]host) error {
	previous := phaseOf(c.Store.Read())
	if err := c.enter(ctx, finishing); err != nil {
		return err
	}
	c.Steer(preferSkep)
	defer c.Steer(noPreference)
	c.report("Checking that every node can reach Skep")
	if err := c.awaitNodes(ctx); err != nil {
		c.Steer(noPreference)
		err = errors.Join(err, c.enter(ctx, previous))
		c.awaitSessions(ctx)
		return err
	}
	if err := c.rewriteState(ctx); err != nil {
		return err
	}
	if err := c.Store.Update(ctx, func(tx *store.Tx) error {
		r := recordOf(tx.Snapshot)
		r.Demoting, r.GraceUntil = recorded(hosts), tx.Now().Add(reconnectGrace)
		return writeRecord(tx, r)
	}); err != nil {
		return err
	}
	return c.demote(ctx, hosts)
}

// awaitNodes waits until every node that is not down has a session that passes through no
// Docker manager. Docker's addresses stay in the manager list with the lowest weight, so
// a node that cannot reach Skep falls back to them.
func (c command) awaitNodes(ctx context.Context) error {
	due := map[string]time.Time{}
	return poll(ctx, reachTimeout, func(context.Context) error {
		state := c.Store.Read()
		missing := nodesWhere(state, func(n *api.Node) bool {
			if isDown(n) || n.GetRole() == api.NodeRole_MANAGER || n.GetDescription() == nil {
				return false // raft already tests the managers' connections
			}
			id := n.GetId()
			via, connected := c.Sessions.Forwarder(id)
			switch forwarder, _ := state.Nodes.Get(via); {
			case !IsDockerManager(forwarder):
				return !connected
			case due[id].IsZero():
				due[id] = time.Now().Add(steerDelay)
			case time.Now().After(due[id]):
				due[id] = time.Now().Add(steerInterval)
				c.Sessions.Disconnect(id)
			}
			return true
		})
		if len(missing) == 0 {
			return nil
		}
		self, _ := c.find(hasNodeID(c.NodeID))
		return fmt.Errorf("%s did not connect to a Skep manager such as %s: open that port in the firewall and try again; no manager was demoted", namesOf(missing), self.GetAddr())
	})
}

// rewriteState makes the replicas byte-identical, which a native group verifies.
func (c command) rewriteState(ctx context.Context) error {
	objects := slices.DeleteFunc(c.Store.Read().Objects(), func(o store.Object) bool {
		return store.KindOf(o) == store.KindExtension // Docker cannot apply an update of one
	})
	for len(objects) > 0 {
		if err := c.Store.Update(ctx, func(tx *store.Tx) error {
			for size := 0; len(objects) > 0 && (size == 0 || size+proto.Size(objects[0]) < rewriteBytes); objects = objects[1:] {
				tx.Rewrite(objects[0])
				size += proto.Size(objects[0])
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
