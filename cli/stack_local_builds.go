package cli

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/imagechoice"
	"skep/internal/stack/ship"
	"skep/internal/state"
)

// checkLocalBuilds looks at the services that could be built and whose tags were not resolved. It fails if the
// deploy would leave other code running than the local image of that name.
func (a *app) checkLocalBuilds(ctx context.Context, r *stackRequest, facts *imagechoice.Facts) error {
	var stale []error
	for _, s := range facts.UnconfirmedBuilds() {
		name, tag := s.Spec.Annotations.Name, s.Spec.Task.GetContainer().GetImage()
		local, _ := ship.Inspect(ctx, tag)
		if local == nil { // this machine may have no Docker
			continue
		}
		same, err := a.runs(ctx, r, name, facts.Deployed[name].GetTask().GetContainer().GetImage(), local)
		if err != nil {
			return err
		}
		if !same {
			stale = append(stale, fmt.Errorf("%s: no registry has confirmed %s, and the local image of that name is not the one that runs",
				r.source("service", name), tag))
		}
	}
	if len(stale) > 0 {
		return fmt.Errorf("%w\nNothing was changed: to build and ship it, run 'swarmctl up --build'; or push it to its registry", errors.Join(stale...))
	}
	return nil
}

// runs reports whether a service, whose spec has the image running, runs a local image.
func (a *app) runs(ctx context.Context, r *stackRequest, service, running string, local *ship.Image) (bool, error) {
	_, digest, pinned := strings.Cut(running, "@")
	if state.IsShipped(running) {
		push := ship.Push{Client: skep.NewImagesClient(a.conn.grpc), Stack: r.Name, Name: path.Base(running), Images: []*ship.Image{local}}
		found, err := push.Find(ctx)
		return found == running, err
	}
	if pinned {
		return slices.ContainsFunc(local.RepoDigests, func(d string) bool { return strings.HasSuffix(d, "@"+digest) }), nil
	}
	services, err := stackServices(ctx, r.control, r.Name)
	i := slices.IndexFunc(services, func(s *api.Service) bool { return serviceName(s) == service })
	if err != nil || i < 0 {
		return true, err
	}
	tasks, err := r.control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{services[i].Id}}})
	return !slices.ContainsFunc(tasks.GetTasks(), func(t *api.Task) bool {
		if t.GetStatus().GetState() != api.TaskState_RUNNING {
			return false
		}
		// A container that this Docker lacks runs on another machine, which the local image has not reached.
		id, _ := ship.Docker(ctx, "container", "inspect", "--format", "{{.Image}}", "--", t.GetStatus().GetContainer().GetContainerId())
		return id != local.ID
	}), err
}
