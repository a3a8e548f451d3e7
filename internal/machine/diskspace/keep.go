package diskspace

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// The nodes get the list again after announceInterval, because a swarmd does not store it.
	announceInterval = time.Minute
	// announcePause keeps a deploy of many services from causing an announcement for each.
	announcePause = 250 * time.Millisecond
)

// announcePinnedImages tells the paired nodes which images need a keeper tag, until ctx is done. They hear of a new image
// as soon as it has a task, and within announceInterval that one is no longer needed.
func (s *Server) announcePinnedImages(ctx context.Context) {
	var announced atomic.Pointer[[]string] // nil while there is no node to tell
	hasUnannouncedImage := func(change store.Change) bool {
		task, isTask := change.New.(*api.Task)
		if !isTask || change.Old != nil {
			return false
		}
		image, known := task.GetSpec().GetContainer().GetImage(), announced.Load()
		return needsKeeperTag(image) && (known == nil || !slices.Contains(*known, image))
	}
	_, changes := s.Store.SubscribeWhere(hasUnannouncedImage, 1, store.KindKey(store.KindTask))
	defer changes.Close()
	for {
		snapshot, next := s.Store.Read(), announceInterval
		if machines := reachableMachines(snapshot); len(machines) > 0 {
			pinned := slices.DeleteFunc(neededImages(snapshot), func(image string) bool { return !needsKeeperTag(image) })
			announced.Store(&pinned)
			if slices.Contains(onPaired(machines, func(m pair.Machine) bool { return s.announce(ctx, m, pinned) }), false) {
				next = retryInterval
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(next):
			continue
		case <-changes.Ready():
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(announcePause):
		}
		if _, resync := changes.Take(); resync {
			changes.Resync()
		}
	}
}

// needsKeeperTag reports whether only a registry could return the image to an engine that has lost its name.
func needsKeeperTag(image string) bool {
	return strings.Contains(image, "@") && !state.IsShipped(image)
}

// reachableMachines returns the paired machines whose swarmd is not down.
func reachableMachines(s *store.Snapshot) (machines []pair.Machine) {
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if m.Paired() && m.Swarmd.GetStatus().GetState() != api.NodeStatus_DOWN {
			machines = append(machines, m)
		}
	}
	return machines
}

// announce sends the list to a machine. It returns false if another attempt may succeed.
func (s *Server) announce(ctx context.Context, m pair.Machine, pinned []string) (done bool) {
	message := &skep.ManagerMessage{Message: &skep.ManagerMessage_KeepImages{KeepImages: &skep.NodeKeepImages{Pinned: pinned}}}
	_, err := s.ask(ctx, m, message, measureTimeout)
	if err == nil || model.KindOf(err) == model.Unimplemented { // release 0.10.0 or earlier
		return true
	}
	s.Log.DebugContext(ctx, "failed to tell a node which images to keep", slog.String("node.id", m.Engine.GetId()), slog.Any("error", err))
	return false
}
