package mountfactsnode

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/data/hostfolders"
	"skep/internal/engine/localengine"
	"skep/internal/images/imageconfig"
)

// Inspector answers the leader's questions about the mounts of a deploy. All exported fields are required.
type Inspector struct {
	Engine  *localengine.Engine
	Folders *hostfolders.Tracker
	Log     *slog.Logger

	imageFiles sync.Map // whether an imagePath has files
}

// imagePath is a path in the image with an ID.
type imagePath struct{ id, path string }

// InspectMounts describes the volumes of the requested images that the engine has, and the requested paths.
func (i *Inspector) InspectMounts(ctx context.Context, request *skep.NodeInspectMounts) *skep.NodeMounts {
	reply := &skep.NodeMounts{Images: map[string]*skep.ImageVolumes{}, Paths: hostfolders.PathKinds(ctx, request.GetPaths())}
	engine := i.Engine.Docker(ctx)
	i.Folders.AssumeRestored(reply.Paths)
	reply.Prospects = i.Folders.Prospects(ctx, reply.Paths)
	i.searchMounts(ctx, reply)
	reply.LinkTargets = i.Folders.LinkTargets(ctx, reply.Paths)
	inspected := map[string]client.ImageInspectResult{}
	for _, query := range request.GetImages() {
		image, known := inspected[query.Image]
		if !known {
			image, _ = engine.ImageInspect(ctx, query.Image) // the leader has other sources
			inspected[query.Image] = image
		}
		if image.Config == nil {
			continue
		}
		if len(query.Folders) > 0 {
			reply.Images[query.Service] = &skep.ImageVolumes{WithFiles: i.pathsWithFiles(ctx, engine, image.ID, query.Folders)}
			continue
		}
		config := imageconfig.Config{Volumes: image.Config.Volumes, ExposedPorts: image.Config.ExposedPorts}
		if check := image.Config.Healthcheck; check != nil {
			config.Healthcheck.Test = check.Test
			config.Healthcheck.StartInterval = check.StartInterval
		}
		volumes := imageconfig.Volumes(config)
		unmounted := slices.DeleteFunc(slices.Clone(volumes.Paths), func(p string) bool { return slices.Contains(query.Mounted, p) })
		volumes.WithFiles = i.pathsWithFiles(ctx, engine, image.ID, unmounted)
		reply.Images[query.Service] = volumes
	}
	return reply
}

// pathsWithFiles returns those of paths in which an image is known to have files.
func (i *Inspector) pathsWithFiles(ctx context.Context, engine *client.Client, imageID string, paths []string) []string {
	unknown := slices.DeleteFunc(slices.Clone(paths), func(p string) bool {
		_, known := i.imageFiles.Load(imagePath{imageID, p})
		return known
	})
	if len(unknown) > 0 {
		if err := i.findImageFiles(ctx, engine, imageID, unknown); err != nil {
			i.Log.WarnContext(ctx, "failed to look for files in the volumes of an image", slog.String("image", imageID), slog.Any("error", err))
		}
	}
	return slices.DeleteFunc(slices.Clone(paths), func(p string) bool {
		hasFiles, _ := i.imageFiles.Load(imagePath{imageID, p})
		return hasFiles != true
	})
}

// findImageFiles adds paths to imageFiles. An engine shows the files of an image only through a container, which is
// never started.
func (i *Inspector) findImageFiles(ctx context.Context, engine *client.Client, imageID string, paths []string) error {
	// A creation that is cancelled can still succeed, and nothing would remove that container.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	created, err := engine.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config:     &container.Config{Image: imageID, Entrypoint: []string{"skep-inspect"}},
		HostConfig: &container.HostConfig{NetworkMode: "none"},
	})
	if err != nil {
		return err
	}
	for _, p := range paths {
		var hasFiles bool
		if hasFiles, err = containerHasFiles(ctx, engine, created.ID, p); err != nil {
			break
		}
		i.imageFiles.Store(imagePath{imageID, p}, hasFiles)
	}
	_, errRemove := engine.ContainerRemove(ctx, created.ID, client.ContainerRemoveOptions{RemoveVolumes: true})
	return errors.Join(err, errRemove)
}

func containerHasFiles(ctx context.Context, engine *client.Client, id, dir string) (bool, error) {
	copied, err := engine.CopyFromContainer(ctx, id, client.CopyFromContainerOptions{SourcePath: dir + "/."}) // follows a link
	if errdefs.IsNotFound(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer copied.Content.Close()
	return imageconfig.HasFiles(copied.Content)
}
