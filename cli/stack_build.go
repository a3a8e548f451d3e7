package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
	"skep/internal/docker/oci"
	"skep/internal/stack/compose"
	stackobject "skep/internal/stack/object"
	"skep/internal/stack/ship"
	"skep/internal/state"
	"skep/model"
)

// stackBuild is an image that a deploy builds, with the services that use it.
type stackBuild struct {
	*compose.Build
	users     []compose.Service
	platforms []string
	// kept is the image from Compose that is shipped instead of a build, or nil.
	kept *ship.Image
}

// sameImage reports whether two names select the same tag.
func sameImage(a, b string) bool {
	x, errX := reference.ParseDockerRef(a)
	y, errY := reference.ParseDockerRef(b)
	return errX == nil && errY == nil && x.String() == y.String()
}

// builds returns what the flags ask to build, with dependencies first.
func (r *stackRequest) builds() []*stackBuild {
	services, stages := slices.Clone(r.Services), r.stages()
	slices.SortStableFunc(services, func(a, b compose.Service) int {
		return int(stages[a.Spec.Annotations.Name]) - int(stages[b.Spec.Annotations.Name])
	})
	var builds []*stackBuild
	var others []compose.Service
	for _, s := range services {
		if s.Build == nil || !s.Build.Always && !r.flags.build {
			others = append(others, s)
		} else if i := slices.IndexFunc(builds, func(b *stackBuild) bool { return sameBuild(b.Build, s.Build) }); i >= 0 {
			builds[i].users = append(builds[i].users, s)
		} else {
			builds = append(builds, &stackBuild{Build: s.Build, users: []compose.Service{s}})
		}
	}
	for _, s := range others {
		image := s.Spec.GetTask().GetContainer().GetImage()
		if i := slices.IndexFunc(builds, func(b *stackBuild) bool { return sameImage(b.Image, image) }); i >= 0 {
			builds[i].users = append(builds[i].users, s)
		}
	}
	return builds
}

// sameBuild reports whether one build serves for both. A name is not enough: services may give the same one to
// different targets.
func sameBuild(a, b *compose.Build) bool {
	return sameImage(a.Image, b.Image) && sameRecipe(a, b)
}

// sameRecipe reports whether two builds differ at most in the name of their image.
func sameRecipe(a, b *compose.Build) bool {
	return a.Context == b.Context && a.Inline == b.Inline && slices.Equal(a.Flags, b.Flags) && slices.Equal(a.Platforms, b.Platforms)
}

// buildImages gives the services that are built their shipped images. It uploads only for a deploy, and only once
// every build has succeeded.
func (a *app) buildImages(ctx context.Context, r *stackRequest, current map[string]*api.ServiceSpec) error {
	builds := r.builds()
	if len(builds) == 0 {
		return nil
	}
	if err := checkKeyFiles(ctx, builds); err != nil {
		return err
	}
	r.built, r.keptBuilds = map[string]bool{}, map[string]bool{}
	return withClient(a.conn, skep.NewImagesClient, func(client skep.ImagesClient) error {
		if err := r.choosePlatforms(ctx, client, builds); err != nil {
			return err
		}
		if err := r.narrowPlatforms(ctx, builds, current); err != nil {
			return err
		}
		builds, err := a.keepComposeBuilds(ctx, r, builds, current)
		if err != nil {
			return err
		}
		var pushes []*ship.Push
		if r.flags.deploys || r.flags.build {
			builder, err := ship.NewBuilder(ctx, a.Err)
			if err != nil {
				return err
			}
			defer builder.Close(ctx)
			changesServices := r.flags.deploys && !r.flags.prepares
			builder.LeavesTags = !changesServices && hasNewUser(builds, current)
			if pushes, err = a.buildAll(ctx, builder, r, builds, client, current); err != nil {
				return err
			}
		}
		for i, b := range builds {
			var image string
			var err error
			if r.flags.deploys {
				image, err = a.push(ctx, pushes[i])
			} else if r.flags.build {
				image, err = pushes[i].Find(ctx)
			}
			if err != nil {
				return err
			}
			r.useBuild(b, image, current)
		}
		return nil
	})
}

// checkKeyFiles also refuses a plan, and a deploy that reuses an image: that was built from the same folders.
func checkKeyFiles(ctx context.Context, builds []*stackBuild) error {
	var recipes []*compose.Build
	for _, b := range builds {
		recipes = append(recipes, b.Build)
	}
	if err := ship.CheckKeyFiles(ctx, recipes); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	return nil
}

// buildAll returns the upload of each build.
func (a *app) buildAll(ctx context.Context, builder *ship.Builder, r *stackRequest, builds []*stackBuild, client skep.ImagesClient,
	current map[string]*api.ServiceSpec,
) (pushes []*ship.Push, _ error) {
	adopted := map[*compose.Build]bool{}
	for _, b := range builds {
		push := &ship.Push{Client: client, Stack: r.Name, Name: b.Service, ForDeploy: !r.flags.prepares}
		pushes = append(pushes, push)
		if b.kept == nil {
			continue
		}
		if err := builder.Adopt(ctx, b.Build, b.kept); err != nil {
			return nil, fmt.Errorf("%s: %w\nNothing was changed", b.users[0].Source, err)
		}
		push.Images, adopted[b.Build] = []*ship.Image{b.kept}, true
	}
	for i, b := range builds {
		if b.kept != nil {
			continue
		}
		for _, platform := range b.platforms {
			image, err := a.buildOrReuse(ctx, builder, r, b, platform, adopted, current)
			if err != nil {
				return nil, fmt.Errorf("%s: %w\nNothing was changed", b.users[0].Source, err)
			}
			pushes[i].Images = append(pushes[i].Images, image)
		}
	}
	return pushes, nil
}

// build builds an image, after those of its bases that are not in begun.
func (a *app) build(ctx context.Context, builder *ship.Builder, b *compose.Build, platform string, begun map[*compose.Build]bool,
) (*ship.Image, error) {
	begun[b] = true
	for _, base := range b.After {
		if begun[base] {
			continue
		}
		if _, err := a.build(ctx, builder, base, platform, begun); err != nil {
			return nil, err
		}
	}
	fmt.Fprintf(a.Err, "Building %s for %s\n", b.Service, platform)
	return builder.Build(ctx, b, platform)
}

// useBuild sets the image of the users of a build. image is empty in a plan, if it is new or was not built.
func (r *stackRequest) useBuild(b *stackBuild, image string, current map[string]*api.ServiceSpec) {
	repository, found := oci.Repository(r.Name, b.Service), &skep.ResolveImageResponse{}
	for _, platform := range b.platforms {
		parts := append(strings.Split(platform, "/"), "")
		found.Platforms = append(found.Platforms, &skep.ResolveImageResponse_Platform{Os: parts[0], Architecture: parts[1]})
	}
	for _, s := range b.users {
		name, c := s.Spec.Annotations.Name, s.Spec.Task.GetContainer()
		r.built[name], c.Image = true, image
		r.keptBuilds[name] = b.kept != nil
		orNew(&s.Spec.Task.Placement).Platforms = placementPlatforms(found)
		switch old := current[name].GetTask().GetContainer().GetImage(); {
		case image != "":
		case !r.flags.build && strings.HasPrefix(old, repository+"@"):
			c.Image = old
		default:
			c.Image = repository + state.UnbuiltTag
		}
	}
}

// markBuilds adds to a plan which services a deploy would build.
func (r *stackRequest) markBuilds(plan *skep.StackPlan) {
	for _, c := range plan.Changes {
		if c.Kind == "service" && r.built[c.Name] && !r.keptBuilds[c.Name] && !r.flags.build {
			stackobject.AddNeutral(c, "a deploy builds its image; add --build to build it now and compare it")
		}
	}
}

// choosePlatforms gives each build the platforms of the nodes that may run it.
func (r *stackRequest) choosePlatforms(ctx context.Context, client skep.ImagesClient, builds []*stackBuild) error {
	serving, err := client.ListImageNodes(ctx, &skep.ListImageNodesRequest{})
	if err != nil {
		return err
	}
	if serving.GetProblem() != "" {
		return fmt.Errorf("%s: no node can run a built image: %s", builds[0].users[0].Source, serving.GetProblem())
	}
	all, err := r.facts.nodes()
	if err != nil {
		return err
	}
	nodes := slices.DeleteFunc(slices.Clone(all), func(n *api.Node) bool { return !slices.Contains(serving.NodeIds, n.GetId()) })
	if len(nodes) == 0 {
		return fmt.Errorf("%s: no node can run a built image: start swarmd with --engine, or push the image to a registry and set image",
			builds[0].users[0].Source)
	}
	for _, b := range builds {
		var all []string
		for _, n := range nodes {
			platform := nodePlatform(n)
			if len(b.Platforms) > 0 && !slices.ContainsFunc(b.Platforms, func(p string) bool { return strings.HasPrefix(p+"/", platform+"/") }) {
				continue
			}
			all = append(all, platform)
			if slices.ContainsFunc(b.users, func(s compose.Service) bool { return model.MeetsConstraints(n, s.Spec.Task.GetPlacement()) }) {
				b.platforms = append(b.platforms, platform)
			}
		}
		if len(all) == 0 {
			return fmt.Errorf("%s: no node has the platform %s; change or remove it", b.users[0].Source, strings.Join(b.Platforms, " or "))
		}
		if len(b.platforms) == 0 { // a node may get its labels later
			b.platforms = all
		}
		b.platforms = slices.Compact(slices.Sorted(slices.Values(b.platforms)))
	}
	return nil
}

func nodePlatform(n *api.Node) string {
	p := n.GetDescription().GetPlatform()
	architecture := model.Architecture(p.GetArchitecture())
	if version, arm := strings.CutPrefix(architecture, "armv"); arm {
		architecture = "arm/v" + strings.TrimSuffix(version, "l")
	}
	return p.GetOs() + "/" + architecture
}
