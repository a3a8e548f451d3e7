package inventorynode

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/model"
)

// createFolderVolumes creates the volumes that the engine lacks. The leader sees a failure in the report.
func (r *Reporter) createFolderVolumes(ctx context.Context, layouts []*skep.FolderLayout) {
	for _, layout := range layouts {
		if err := createFolderVolume(ctx, r.Engine, layout); err != nil {
			r.Log.WarnContext(ctx, "failed to create the volume of a project's folder",
				slog.String("volume", layout.Volume), slog.Any("error", err))
		}
	}
}

func createFolderVolume(ctx context.Context, e *localengine.Engine, layout *skep.FolderLayout) error {
	engine := e.Docker(ctx)
	if _, err := engine.VolumeInspect(ctx, layout.Volume, client.VolumeInspectOptions{}); !errdefs.IsNotFound(err) {
		return err
	}
	created, err := engine.VolumeCreate(ctx, client.VolumeCreateOptions{
		Name: layout.Volume, Labels: map[string]string{model.StackLabel: layout.Stack},
	})
	if err != nil {
		return err
	}
	if err := makeDirectories(created.Volume.Mountpoint, layout.Directories); err != nil {
		_, removeErr := engine.VolumeRemove(context.WithoutCancel(ctx), layout.Volume, client.VolumeRemoveOptions{})
		return errors.Join(err, removeErr)
	}
	return nil
}

// makeDirectories gives an empty directory its layout.
func makeDirectories(dir string, directories []*skep.FolderLayout_Directory) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	for _, d := range directories {
		mode := fs.FileMode(d.Mode).Perm()
		if d.Mode&0o2000 != 0 {
			mode |= fs.ModeSetgid
		}
		if d.Mode&0o1000 != 0 {
			mode |= fs.ModeSticky
		}
		if err := root.MkdirAll(d.Path, 0o700); err != nil {
			return err
		}
		if err := root.Lchown(d.Path, int(d.Uid), int(d.Gid)); err != nil {
			return err
		}
		if err := root.Chmod(d.Path, mode); err != nil {
			return err
		}
	}
	return nil
}
