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

// keepImages is how long an image stays that no container uses: a service that has no tasks for a night finds
// it in the morning.
const keepImages = 24 * time.Hour

// record returns the file that says that this executor brought an image to the engine. It is as old as the
// last use of the image.
func (e *Executor) record(id string) string {
	return filepath.Join(e.config.ImagesDir, strings.TrimPrefix(id, "sha256:"))
}

// imageID returns the ID of an image of the engine, "" if it has none of that name.
func (e *Executor) imageID(ctx context.Context, name string) string {
	found, err := e.engine.ImageInspect(ctx, name)
	if err != nil {
		return ""
	}
	return found.ID
}

// brought notes that an image is there because of this executor.
func (e *Executor) brought(id string) {
	if e.config.ImagesDir == "" || id == "" {
		return
	}
	if err := errors.Join(os.MkdirAll(e.config.ImagesDir, 0o700), os.WriteFile(e.record(id), nil, 0o600)); err != nil {
		e.log.Warn("failed to record pulled image, it will not be pruned", slog.String("image", id), slog.Any("error", err))
	}
}

// used notes that an image was needed until now, if it was brought.
func (e *Executor) used(id string) {
	if e.config.ImagesDir == "" || id == "" {
		return
	}
	now := time.Now()
	if err := os.Chtimes(e.record(id), now, now); err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.log.Warn("failed to record image use", slog.String("image", id), slog.Any("error", err))
	}
}

// tidy makes room for an image: it removes those that were brought and have not been used for long.
func (e *Executor) tidy(ctx context.Context) {
	if e.config.ImagesDir == "" {
		return
	}
	records, err := os.ReadDir(e.config.ImagesDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.log.Warn("failed to list pulled images", slog.Any("error", err))
	}
	for _, r := range records {
		if info, err := r.Info(); err != nil || time.Since(info.ModTime()) < keepImages {
			continue
		}
		id := "sha256:" + r.Name()
		_, err := e.engine.ImageRemove(ctx, id, client.ImageRemoveOptions{PruneChildren: true})
		switch {
		case err == nil, errdefs.IsNotFound(err):
			err = os.Remove(e.record(id))
		case errdefs.IsConflict(err): // a container or another image needs it, whoever's that is
			e.used(id)
			err = nil
		}
		if err != nil {
			e.log.Warn("failed to remove unused image", slog.String("image", id), slog.Any("error", err))
		}
	}
}
