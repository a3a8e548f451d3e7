package docker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/agent/exec"
	"skep/internal/docker/taskfiles"
	"skep/model/template"
)

// create pulls the image and creates the container.
func (c *controller) create(ctx context.Context) error {
	task := c.currentTask()
	data := template.New(task, c.deps.Node())
	spec, err := data.Container(task.GetSpec().GetContainer())
	if err != nil {
		return err
	}
	options, err := request(task, spec, data)
	if err != nil {
		return err
	}
	engine := c.executor.engine.Current(ctx)
	if err := checkMountSupport(options.HostConfig.Mounts, engine.ClientVersion()); err != nil {
		return err
	}
	shared, err := volumes(task, spec, c.deps)
	if err != nil {
		return err
	}
	files, err := taskfiles.Load(spec, c.deps, data)
	if err != nil {
		return err
	}
	credentialSpec, err := credentials(spec, c.deps)
	if err != nil {
		return err
	}
	options.HostConfig.SecurityOpt = append(options.HostConfig.SecurityOpt, credentialSpec...)
	pullErr := c.executor.pull(ctx, spec)
	if context.Cause(ctx) != nil {
		return context.Cause(ctx)
	}
	given, err := c.executor.files().Write(c.id, files)
	if err != nil {
		return err
	}
	options.HostConfig.Mounts = slices.Concat(options.HostConfig.Mounts, shared, given)
	created, err := engine.ContainerCreate(ctx, options)
	switch {
	case errdefs.IsNotFound(err) && pullErr != nil:
		return pullErr
	case errdefs.IsConflict(err):
		return c.nameConflict(ctx)
	case err != nil:
		return engineError(ctx, "create the container", err)
	}
	if pullErr != nil {
		c.executor.log.Warn("image pull failed, using the local image", slog.String("task.id", c.id), slog.Any("error", pullErr))
	}
	for _, warning := range created.Warnings {
		c.executor.log.Warn("container created with a warning", slog.String("task.id", c.id), slog.String("warning", warning))
	}
	return nil
}

// nameConflict classifies a container name conflict. The container may be the task's own, if the
// engine completed a create request that the agent had cancelled.
func (c *controller) nameConflict(ctx context.Context) error {
	if found, err := c.inspect(ctx); err != nil {
		return err
	} else if found != nil {
		return exec.ErrTaskPrepared
	}
	_, err := c.executor.engine.Current(ctx).ContainerInspect(ctx, c.container, client.ContainerInspectOptions{})
	if errdefs.IsNotFound(err) {
		return exec.Temporary(fmt.Errorf("container %s is being created or removed", c.container))
	}
	return fmt.Errorf("container name %s is already in use; remove that container or give the service another name", c.container)
}
