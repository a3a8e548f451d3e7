package deployserver

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/stack/apply"
	"skep/internal/stack/history"
	"skep/model"
)

// tagQueryTimeout limits how long a rollback waits for the registries.
const tagQueryTimeout = 15 * time.Second

// checkTagsStayed refuses a rollback that would run another image than its revision did.
func (l *Leader) checkTagsStayed(ctx context.Context, r *apply.Request) error {
	moved := l.movedTags(ctx, r)
	if len(moved) == 0 {
		return nil
	}
	service := slices.Min(slices.Collect(maps.Keys(moved)))
	return model.Errorf(model.Precondition, "revision %d has no digest for the image of service %s, and its tag now names another "+
		"image, so nothing was changed. To return to the earlier one, deploy the files of that revision with 'image: %s'",
		r.Options.Record.Restores, service, moved[service])
}

// pinMovedTags pins each moved tag of a rollback with data to the digest that the revision ran. Such a rollback is not
// refused as in checkTagsStayed, because the advised deploy would start the earlier images on the newer data.
func (l *Leader) pinMovedTags(ctx context.Context, r *apply.Request) {
	moved := l.movedTags(ctx, r)
	for _, service := range r.Services {
		if image := moved[service.Spec.Annotations.Name]; image != "" {
			service.Spec.Task.GetContainer().Image = image
		}
	}
}

// movedTags returns the earlier image of each service of a rollback whose tag has no digest, and names another image now.
// A node resolves such a tag whenever a task starts. It omits a service if either image is unknown.
func (l *Leader) movedTags(ctx context.Context, r *apply.Request) map[string]string {
	if !r.Options.Rollback {
		return nil
	}
	s, stack, number := l.planner.Store.Read(), r.Options.Name, r.Options.Record.Restores
	var pinned []*api.Service
	earlier := map[string][]string{} // digests, by service
	for _, service := range r.Services {
		name, tag := service.Spec.Annotations.Name, imageOf(service.Spec.Task)
		digests := history.UnpinnedDigests(s, stack, number, name, tag)
		if len(digests) == 0 || !runsAfterRollback(service) {
			continue
		}
		present, exists := s.Services.Named(name)
		if exists && history.HasTasksOf(s, stack, number, present) {
			continue
		}
		spec := proto.CloneOf(service.Spec)
		spec.Task.GetContainer().Image = tag + "@" + digests[0]
		pinned = append(pinned, &api.Service{Id: present.GetId(), Spec: spec})
		earlier[name] = digests
	}
	if len(pinned) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tagQueryTimeout)
	defer cancel()
	moved := map[string]string{}
	for _, result := range l.cfg.LookUp(ctx, s, pinned) {
		if result.NewDigest != "" && !slices.Contains(earlier[result.Service], result.NewDigest) {
			moved[result.Service] = result.Image
		}
	}
	return moved
}
