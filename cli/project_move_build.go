package cli

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/stack/ship"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/model/swarmname"
)

// Compose builds only an image that is missing. A new build may take a newer base image, which may convert a database's
// files for good. So this file lets a move from Compose ship the images that Compose ran.

// buildMove decides on the builds of a move.
type buildMove struct {
	*app
	r       *stackRequest
	current map[string]*api.ServiceSpec
	// containers has what the nodes remember of the project under Compose.
	containers []*skep.ComposeBuild
}

// movingService is a service that is not deployed, and the container that it had under Compose.
type movingService struct {
	compose.Service
	container *skep.ComposeBuild
	// image is nil if the user's Docker lacks the container's image.
	image *ship.Image
}

// keepComposeBuilds returns the builds, with kept set in those that give way to an image from Compose.
func (a *app) keepComposeBuilds(ctx context.Context, r *stackRequest, builds []*stackBuild, current map[string]*api.ServiceSpec,
) ([]*stackBuild, error) {
	asksForNewImages := !r.flags.everyday || r.flags.build || r.flags.resolveImage == resolveRequired
	if asksForNewImages || !hasNewUser(builds, current) {
		return builds, nil
	}
	listed, err := skep.NewPreparationsClient(a.conn.grpc).ListComposeImages(ctx, &skep.ListComposeImagesRequest{Stack: r.Name})
	if err != nil {
		return nil, err
	}
	return buildMove{a, r, current, listed.GetBuilds()}.decide(ctx, builds)
}

// hasNewUser reports whether a service that uses one of the builds is not deployed, so that Compose may still run it.
func hasNewUser(builds []*stackBuild, current map[string]*api.ServiceSpec) bool {
	for _, b := range builds {
		if slices.ContainsFunc(b.users, func(s compose.Service) bool { return current[s.Spec.Annotations.Name] == nil }) {
			return true
		}
	}
	return false
}

func (m buildMove) decide(ctx context.Context, builds []*stackBuild) (decided []*stackBuild, _ error) {
	kept := map[*stackBuild][]movingService{}
	for i, b := range builds {
		sharesBuild := func(other *stackBuild) bool { return sameRecipe(b.Build, other.Build) }
		if slices.IndexFunc(builds, sharesBuild) < i {
			continue
		}
		group := slices.DeleteFunc(slices.Clone(builds), func(other *stackBuild) bool { return !sharesBuild(other) })
		moving := map[*stackBuild][]movingService{}
		var all []movingService
		for _, member := range group {
			moving[member] = m.movingUsers(ctx, member)
			all = append(all, moving[member]...)
		}
		keeps, err := m.keepsImages(ctx, b.Build, all)
		if err != nil {
			return nil, err
		}
		for _, member := range group {
			if keeps {
				kept[member] = moving[member]
			}
		}
	}
	var keys []string
	for _, b := range builds {
		for _, part := range m.split(b, kept[b]) {
			decided = append(decided, part)
			for _, s := range part.users {
				if part.kept != nil {
					keys = append(keys, serviceKey(m.r.Name, s.Spec.Annotations.Name))
				}
			}
		}
	}
	if len(keys) > 0 {
		m.note(fmt.Sprintf("the image that Compose has built and run is kept for %s, because a new build could take a newer base image "+
			"and convert the data; to build now, add --build. Once deployed, every 'swarmctl up' builds: "+
			"to keep the base image then, add its digest to the FROM line", strings.Join(keys, ", ")))
	}
	return decided, nil
}

// movingUsers returns the users of a build that come from Compose.
func (m buildMove) movingUsers(ctx context.Context, b *stackBuild) (moving []movingService) {
	for _, s := range b.users {
		if c := m.containerOf(s, b.Build); c != nil && m.current[s.Spec.Annotations.Name] == nil {
			image, _ := ship.Inspect(ctx, c.ImageId) // this machine may have no Docker
			moving = append(moving, movingService{s, c, image})
		}
	}
	return moving
}

// containerOf returns the newest container of a service, or nil unless it has run the image of the build.
func (m buildMove) containerOf(s compose.Service, b *compose.Build) (newest *skep.ComposeBuild) {
	for _, c := range m.containers {
		isOwn := swarmname.OfService(m.r.Name, c.Service) == s.Spec.Annotations.Name
		if isOwn && (newest == nil || c.CreatedAt.AsTime().After(newest.CreatedAt.AsTime())) {
			newest = c
		}
	}
	if newest == nil {
		return nil
	}
	// The default name differs in the project PROJECT-outside, and under Compose 1.
	names := []string{b.Image, strings.ToLower(newest.Project + "-" + b.Service), strings.ToLower(newest.Project + "_" + b.Service)}
	if !slices.ContainsFunc(names, func(name string) bool { return sameImage(name, newest.ImageName) }) {
		return nil
	}
	return newest
}

// keepsImages reports whether the services that share a build keep their images from Compose.
func (m buildMove) keepsImages(ctx context.Context, b *compose.Build, moving []movingService) (bool, error) {
	withData := slices.DeleteFunc(slices.Clone(moving), func(s movingService) bool { return !m.runsOnData(s) })
	if len(withData) == 0 {
		return false, nil
	}
	var started time.Time
	for _, s := range moving {
		if goneOn, err := m.hasGoneOn(ctx, s); goneOn || err != nil {
			return false, err
		}
		if created := s.container.CreatedAt.AsTime(); created.After(started) {
			started = created
		}
	}
	if source := ship.NewerSource(b, m.r.Files, started); source != "" {
		m.note(fmt.Sprintf("service %s has data, and gets a new build because %s is newer than its container under Compose; "+
			"the build could take a newer base image, unless the FROM line has a digest", withData[0].container.Service, source))
		return false, nil
	}
	for _, s := range withData {
		if s.image == nil {
			return false, fmt.Errorf("%s: this machine's Docker lacks the image that Compose has run for %s (%.19s), "+
				"and a new build could take a newer base image and convert the data\n"+
				"Nothing was changed. Deploy on the machine that ran it, or add --build to build anyway",
				s.Source, s.container.Service, s.container.ImageId)
		}
	}
	return true, nil
}

// runsOnData reports whether the image of s writes data, also if it does so for a service that the command leaves out.
func (m buildMove) runsOnData(s movingService) bool {
	svc := &api.Service{Spec: s.Spec}
	if claims.WritesLastingData(svc, claims.FirstTask(svc)) || s.image != nil && s.image.HasVolumes {
		return true
	}
	return slices.ContainsFunc(m.containers, func(c *skep.ComposeBuild) bool { return c.HasData && c.ImageId == s.container.ImageId })
}

// hasGoneOn reports whether a stack that was removed may have run s with another image than the one from Compose, which
// must then not return to the data.
func (m buildMove) hasGoneOn(ctx context.Context, s movingService) (bool, error) {
	ran := s.container.TaskImage
	if ran == "" {
		return false, nil
	}
	if s.image == nil || !state.IsShipped(ran) {
		return true, nil
	}
	push := ship.Push{Client: skep.NewImagesClient(m.conn.grpc), Stack: m.r.Name, Name: path.Base(ran), Images: []*ship.Image{s.image}}
	found, err := push.Find(ctx)
	return found != ran, err
}

// split returns a build for each image that the moving users of b have run, or b if there is none. A user that Compose has
// not run gets the newest of them. One that is deployed already stays as it is.
func (m buildMove) split(b *stackBuild, moving []movingService) (parts []*stackBuild) {
	moving = slices.DeleteFunc(slices.Clone(moving), func(s movingService) bool { return s.image == nil })
	if len(moving) == 0 {
		return []*stackBuild{b}
	}
	newest := slices.MaxFunc(moving, func(x, y movingService) int {
		return x.container.CreatedAt.AsTime().Compare(y.container.CreatedAt.AsTime())
	})
	for _, s := range b.users {
		name, image := s.Spec.Annotations.Name, newest.image
		old := m.current[name]
		if old.GetAnnotations().GetLabels()[compose.ImageLabel] == s.Spec.Annotations.Labels[compose.ImageLabel] {
			m.r.keepDeployedBuild(s, old)
			continue
		}
		if i := slices.IndexFunc(moving, func(other movingService) bool { return other.Spec == s.Spec }); i >= 0 {
			image = moving[i].image
		}
		i := slices.IndexFunc(parts, func(part *stackBuild) bool { return part.kept.ID == image.ID })
		if i < 0 {
			i, parts = len(parts), append(parts, &stackBuild{Build: b.Build, kept: image, platforms: []string{image.PlatformName()}})
		}
		parts[i].users = append(parts[i].users, s)
	}
	return parts
}

// keepDeployedBuild gives s the image and the platforms of its deployed spec.
func (r *stackRequest) keepDeployedBuild(s compose.Service, old *api.ServiceSpec) {
	name := s.Spec.Annotations.Name
	r.built[name], r.keptBuilds[name] = true, true
	s.Spec.Task.GetContainer().Image = old.Task.GetContainer().GetImage()
	orNew(&s.Spec.Task.Placement).Platforms = proto.CloneOf(old.Task.GetPlacement()).GetPlatforms()
}
