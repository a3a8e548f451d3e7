package diskspace

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

const (
	pruneInterval = 24 * time.Hour
	// Above prunePercent, and after a failure, a node is pruned every urgentInterval.
	prunePercent   = 80
	urgentInterval = time.Hour
)

// attempt is a node's latest automatic prune. A new leader starts without any: an extra prune is harmless.
type attempt struct {
	at     time.Time
	failed bool
	// full is whether a disk has been above prunePercent ever since.
	full bool
}

// due reports whether the next prune should start, given whether a disk is above prunePercent.
func (a attempt) due(full bool) bool {
	switch {
	case full && !a.full:
		return true
	case full || a.failed:
		return time.Since(a.at) >= urgentInterval
	}
	return time.Since(a.at) >= pruneInterval
}

// Run tells the nodes which images to keep, and prunes them while the cluster's setting is on, until ctx is done. Only the
// leader runs it.
func (s *Server) Run(ctx context.Context) error {
	_, changes := s.Store.Subscribe(1, store.ObjectKey(store.KindCluster, s.ClusterID))
	defer changes.Close()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.announcePinnedImages(ctx) })
	var nodes map[string]*pruner
	for {
		var next <-chan time.Time
		if cluster, _ := s.Store.Read().Clusters.Get(s.ClusterID); state.PrunesImages(cluster.GetSpec()) {
			nodes = s.startDue(ctx, nodes, &running)
			next = time.After(measureInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-next:
		case <-changes.Ready():
			if _, resync := changes.Take(); resync {
				changes.Resync()
			}
		}
	}
}

// pruner is the state of one node's automatic pruning.
type pruner struct {
	busy sync.Mutex // held during a prune; guards last
	last attempt
}

// startDue starts the prunes that are due without waiting for them, so that a node that hangs delays no
// other. It returns the state of the paired nodes by ID.
func (s *Server) startDue(ctx context.Context, before map[string]*pruner, running *sync.WaitGroup) map[string]*pruner {
	snapshot, after := s.Store.Read(), map[string]*pruner{}
	for m := range pair.Machines(snapshot.Nodes.Get, snapshot.Nodes.All()) {
		if !m.Paired() {
			continue
		}
		p := cmp.Or(before[m.Engine.GetId()], &pruner{})
		after[m.Engine.GetId()] = p
		if p.busy.TryLock() {
			running.Go(func() {
				defer p.busy.Unlock()
				p.last = s.pruneIfDue(ctx, m, p.last)
			})
		}
	}
	return after
}

func (s *Server) pruneIfDue(ctx context.Context, m pair.Machine, last attempt) attempt {
	disk := s.measure(ctx, m)
	full := slices.ContainsFunc(All(disk), func(d *skep.EngineDisk) bool {
		return max(d.GetUsedPercent(), d.GetUsedInodesPercent()) > prunePercent
	})
	if !last.due(full) {
		last.full = full
		return last
	}
	result := s.prune(ctx, m, &skep.NodePruneImages{Needed: neededImages(s.Store.Read())})
	if result.GetError() != "" && ctx.Err() == nil {
		s.Log.WarnContext(ctx, "failed to prune a node's images",
			slog.String("node.id", result.GetNodeId()), slog.String("error", result.GetError()))
	}
	if disk.GetError() == "" { // health already reports a node that does not answer
		s.setPruneFailure(m.Engine.GetId(), failureOf(result))
	}
	failed := result.GetError() != "" || removed(result) < len(result.GetImages())
	return attempt{at: time.Now(), failed: failed, full: full}
}
