package deployclient

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"skep/api/skep"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/project/compose"
)

// buildRun runs the builds of one command in the user's Docker.
type buildRun struct {
	imageStep
	builder *shippedclient.Builder
	// needed has the builds as the files declare them.
	needed []build
	// adopted has the builds that give way to an image from Compose, also where they are the base of another.
	adopted map[*compose.Build]bool
	// hasBuilt is set once Docker has run a build.
	hasBuilt bool
	// shown has the builds whose output was printed, by platform.
	shown map[string][]*compose.Build
}

// buildAndShip returns the reference of each build in the swarm. It uploads only once every build has succeeded. For a
// plan it uploads nothing, and an image that the swarm lacks gets "".
func (s imageStep) buildAndShip(ctx context.Context, builds, needed []build) ([]string, error) {
	builder, err := shippedclient.NewBuilder(ctx, s.Progress)
	if err != nil {
		return nil, err
	}
	defer builder.Close(ctx)
	builder.LeavesTags = s.purpose != ToDeploy && s.hasNewUser(builds)
	run := &buildRun{imageStep: s, builder: builder, needed: needed, adopted: map[*compose.Build]bool{}, shown: map[string][]*compose.Build{}}
	for _, b := range builds {
		if err := run.adopt(ctx, b); err != nil {
			return nil, b.failure(err)
		}
	}
	var pushes []*shippedclient.Push
	for _, b := range builds {
		images, err := run.imagesOf(ctx, b)
		if err != nil {
			return nil, b.failure(err)
		}
		pushes = append(pushes, &shippedclient.Push{
			Client: skep.NewImagesClient(s.Retrying), Stack: s.stack.Name, Name: b.Service, Images: images, ForDeploy: s.purpose != ToPrepare,
		})
	}
	var references []string
	for _, push := range pushes {
		shipped, err := s.uploadOrFind(ctx, push)
		if err != nil {
			return nil, err
		}
		references = append(references, shipped)
	}
	return references, nil
}

func (b build) failure(err error) error {
	return fmt.Errorf("%s: %w\nNothing was changed", b.users[0].Source, err)
}

func (s imageStep) uploadOrFind(ctx context.Context, push *shippedclient.Push) (string, error) {
	if s.purpose == ToCompare {
		return push.Find(ctx)
	}
	return s.Upload(ctx, push)
}

// adopt lets the image that b keeps, if any, stand for its build.
func (r *buildRun) adopt(ctx context.Context, b build) error {
	if b.kept == nil {
		return nil
	}
	r.adopted[b.Build] = true
	return r.builder.Adopt(ctx, b.Build, b.kept)
}

// imagesOf returns an image for each platform of b.
func (r *buildRun) imagesOf(ctx context.Context, b build) (images []*shippedclient.Image, _ error) {
	if b.kept != nil {
		return []*shippedclient.Image{b.kept}, nil
	}
	for _, platform := range b.platforms {
		image, err := r.buildOrReuse(ctx, b, platform)
		if err != nil {
			return nil, err
		}
		images = append(images, image)
	}
	return images, nil
}

func (r *buildRun) build(ctx context.Context, b *compose.Build, platform string) (*shippedclient.Image, error) {
	r.hasBuilt = true
	return r.buildWithBases(ctx, b, platform, maps.Clone(r.adopted))
}

// buildWithBases builds an image, after those of its bases that are not in begun.
func (r *buildRun) buildWithBases(ctx context.Context, b *compose.Build, platform string, begun map[*compose.Build]bool) (*shippedclient.Image, error) {
	begun[b] = true
	for _, base := range b.After {
		if begun[base] {
			continue
		}
		if _, err := r.buildWithBases(ctx, base, platform, begun); err != nil {
			return nil, err
		}
	}
	// Docker's cache has every step of such a build, which only gives the image its other names.
	if i := slices.IndexFunc(r.shown[platform], func(other *compose.Build) bool { return sameRecipe(other, b) }); i >= 0 {
		fmt.Fprintf(r.Progress, "Building %s for %s, with the same steps as %s\n", b.Service, platform, r.shown[platform][i].Service)
		return r.builder.BuildQuietly(ctx, b, platform)
	}
	r.shown[platform] = append(r.shown[platform], b)
	fmt.Fprintf(r.Progress, "Building %s for %s\n", b.Service, platform)
	return r.builder.Build(ctx, b, platform)
}
