package hostfolders

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"skep/api/skep"
)

// resolveTimeout ends the wait for an automount, or for a network share that hangs.
const resolveTimeout = time.Second

// pathResolver follows the symbolic links in paths. Nothing can interrupt a look-up that hangs, so each path has
// at most one at a time. The zero value is ready for use.
type pathResolver struct {
	lookups sync.Map // the running *lookup by path
}

type lookup struct {
	deadline time.Time
	done     chan struct{}
	// resolved is set before done is closed. It stays empty if the path cannot be reached.
	resolved string
}

// Resolve triggers the automounts on the way to each path, and returns where the paths lead. It leaves out those
// that are missing or do not answer in time.
func (t *Tracker) Resolve(ctx context.Context, paths []string) map[string]string {
	return t.resolver.resolve(ctx, paths)
}

// LinkTargets returns where those of some paths lead that have a symbolic link.
func (t *Tracker) LinkTargets(ctx context.Context, paths map[string]skep.NodePath_Kind) map[string]string {
	targets := t.Resolve(ctx, slices.Collect(maps.Keys(paths)))
	maps.DeleteFunc(targets, func(path, target string) bool { return filepath.Clean(path) == target })
	return targets
}

func (r *pathResolver) resolve(ctx context.Context, paths []string) map[string]string {
	lookups := map[string]*lookup{}
	for _, path := range paths {
		lookups[path] = r.begin(path)
	}
	resolved := map[string]string{}
	for path, l := range lookups {
		if target := l.await(ctx); target != "" {
			resolved[path] = target
		}
	}
	return resolved
}

func (r *pathResolver) begin(path string) *lookup {
	l := &lookup{deadline: time.Now().Add(resolveTimeout), done: make(chan struct{})}
	if running, exists := r.lookups.LoadOrStore(path, l); exists {
		return running.(*lookup)
	}
	go func() {
		_, _ = os.Stat(path + "/.") // without the dot, an automount at the path itself is not triggered
		l.resolved, _ = filepath.EvalSymlinks(path)
		r.lookups.Delete(path)
		close(l.done)
	}()
	return l
}

func (l *lookup) await(ctx context.Context) string {
	ctx, cancel := context.WithDeadline(ctx, l.deadline)
	defer cancel()
	select {
	case <-l.done:
	case <-ctx.Done():
	}
	select { // a result counts even if the wait for another path has used up the time
	case <-l.done:
		return l.resolved
	default:
		return ""
	}
}
