package enginedisk

import (
	"context"
	"log/slog"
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
	// full is whether the disk has been above prunePercent ever since.
	full bool
}

// due reports whether the next prune should start, given whether the disk is above prunePercent.
func (a attempt) due(full bool) bool {
	switch {
	case full && !a.full:
		return true
	case full || a.failed:
		return time.Since(a.at) >= urgentInterval
	}
	return time.Since(a.at) >= pruneInterval
}

// Run prunes the nodes while the cluster's setting is on, until ctx is done. Only the leader runs it.
func (s *Server) Run(ctx context.Context) error {
	_, changes := s.Store.Subscribe(1, store.ObjectKey(store.KindCluster, s.ClusterID))
	defer changes.Close()
	var attempts map[string]attempt
	for {
		var next <-chan time.Time
		if cluster, _ := s.Store.Read().Clusters.Get(s.ClusterID); state.PrunesImages(cluster.GetSpec()) {
			attempts = s.pruneDue(ctx, attempts)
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

// pruneDue prunes the nodes that are due, and returns the latest attempts by node ID.
func (s *Server) pruneDue(ctx context.Context, before map[string]attempt) map[string]attempt {
	snapshot, after := s.Store.Read(), map[string]attempt{}
	var mu sync.Mutex
	var nodes sync.WaitGroup
	for m := range pair.Machines(snapshot.Nodes.Get, snapshot.Nodes.All()) {
		if m.Paired() {
			nodes.Go(func() {
				latest := s.pruneIfDue(ctx, m, before[m.Engine.GetId()])
				mu.Lock()
				defer mu.Unlock()
				after[m.Engine.GetId()] = latest
			})
		}
	}
	nodes.Wait()
	return after
}

func (s *Server) pruneIfDue(ctx context.Context, m pair.Machine, last attempt) attempt {
	full := s.measure(ctx, m).GetUsedPercent() > prunePercent
	if !last.due(full) {
		last.full = full
		return last
	}
	result := s.prune(ctx, m, &skep.NodePruneImages{Needed: neededImages(s.Store.Read())})
	if result.GetError() != "" && ctx.Err() == nil {
		s.Log.WarnContext(ctx, "failed to prune a node's images",
			slog.String("node.id", result.GetNodeId()), slog.String("error", result.GetError()))
	}
	failed := result.GetError() != "" || removed(result) < len(result.GetImages())
	return attempt{at: time.Now(), failed: failed, full: full}
}
