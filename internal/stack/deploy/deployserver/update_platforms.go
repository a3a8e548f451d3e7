package deployserver

import (
	"context"
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/model"
	"skep/store"
)

// newPlatforms returns the platforms of an update's new image, so that the plan can refuse an image that no node can run. It
// returns none if a node may run the service under emulation, because the platforms would make the scheduler exclude that
// node.
func (l *Leader) newPlatforms(ctx context.Context, s *store.Snapshot, u *skep.UnattendedUpdate) (platforms []*api.Platform, err error) {
	if l.cfg.PlatformsOf == nil {
		return nil, nil
	}
	for i, name := range slices.Sorted(maps.Keys(u.Images)) {
		v, _ := s.Services.Named(name)
		if i == 0 { // they all get the same image
			if platforms, err = l.cfg.PlatformsOf(ctx, v, u.Images[name]); err != nil {
				return nil, model.Errorf(model.Unavailable, "the platforms of the new image are unknown: %v", err)
			}
		}
		if l.mayBeEmulated(ctx, s, v, platforms) {
			return nil, nil
		}
	}
	return platforms, nil
}

// mayBeEmulated reports whether a node of v matches neither the given platforms of the new image nor the platforms of the
// present image. Such a node can only be running the present image under emulation.
func (l *Leader) mayBeEmulated(ctx context.Context, s *store.Snapshot, v *api.Service, platforms []*api.Platform) bool {
	if len(v.Spec.Task.GetPlacement().GetPlatforms()) > 0 {
		return false // the scheduler has already chosen nodes that match the present platforms
	}
	nodes := lookup.NodesOf(s, v)
	if len(nodes) == 0 {
		nodes = apply.NodesFor(s, v.Spec)
	}
	nodes = slices.DeleteFunc(nodes, func(n *api.Node) bool { return model.RunsOn(n.GetDescription().GetPlatform(), platforms) })
	if len(nodes) == 0 {
		return false
	}
	present, err := l.cfg.PlatformsOf(ctx, v, imageOf(v.Spec.Task))
	if err != nil {
		return true // the registry may have deleted that image, and a guess must not end the updates for good
	}
	return slices.ContainsFunc(nodes, func(n *api.Node) bool { return !model.RunsOn(n.GetDescription().GetPlatform(), present) })
}
