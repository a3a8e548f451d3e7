package docker

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"
)

// imageRetention is how long an unused image is kept. It covers a service that is scaled to zero
// overnight.
const imageRetention = 24 * time.Hour

// markerPath returns the file that marks an image as pulled by this executor. Its modification
// time is the image's last use.
func (e *Executor) markerPath(id string) string {
	return filepath.Join(e.config.ImagesDir, strings.TrimPrefix(id, "sha256:"))
}

// imageID returns the ID of a local image, or "" if it is not found.
func (e *Executor) imageID(ctx context.Context, name string) string {
	found, err := e.engine.Current(ctx).ImageInspect(ctx, name)
	if err != nil {
		return ""
	}
	return found.ID
}

// markPulled makes an image eligible for pruning.
func (e *Executor) markPulled(id string) {
	if e.config.ImagesDir == "" || id == "" {
		return
	}
	if err := errors.Join(os.MkdirAll(e.config.ImagesDir, 0o700), os.WriteFile(e.markerPath(id), nil, 0o600)); err != nil {
		e.log.Warn("failed to record pulled image, it will not be pruned", slog.String("image", id), slog.Any("error", err))
	}
}

// markUsed updates the last use of an image that this executor pulled.
func (e *Executor) markUsed(id string) {
	if e.config.ImagesDir == "" || id == "" {
		return
	}
	now := time.Now()
	if err := os.Chtimes(e.markerPath(id), now, now); err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.log.Warn("failed to record image use", slog.String("image", id), slog.Any("error", err))
	}
}

// pruneImages removes pulled images that have been unused for imageRetention.
func (e *Executor) pruneImages(ctx context.Context) {
	if e.config.ImagesDir == "" {
		return
	}
	records, err := os.ReadDir(e.config.ImagesDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.log.Warn("failed to list pulled images", slog.Any("error", err))
	}
	for _, r := range records {
		if info, err := r.Info(); err != nil || time.Since(info.ModTime()) < imageRetention {
			continue
		}
		id := "sha256:" + r.Name()
		_, err := e.engine.Current(ctx).ImageRemove(ctx, id, client.ImageRemoveOptions{PruneChildren: true})
		switch {
		case err == nil, errdefs.IsNotFound(err):
			err = os.Remove(e.markerPath(id))
		case errdefs.IsConflict(err): // still used by a container or a child image
			e.markUsed(id)
			err = nil
		}
		if err != nil {
			e.log.Warn("failed to remove unused image", slog.String("image", id), slog.Any("error", err))
		}
	}
}
