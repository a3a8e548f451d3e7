package deployclient

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/registry"
	"skep/internal/project/compose"
	"skep/internal/project/placement"
	"skep/model"
)

// withPlatforms returns the builds, each with the platforms of the nodes that may run it.
func (s imageStep) withPlatforms(ctx context.Context, builds []build) ([]build, error) {
	nodes, err := s.nodesForBuiltImages(ctx, builds[0].users[0].Source)
	if err != nil {
		return nil, err
	}
	builds = slices.Clone(builds)
	for i, b := range builds {
		if builds[i].platforms, err = b.platformsAmong(nodes); err != nil {
			return nil, err
		}
	}
	if !slices.ContainsFunc(builds, build.isNarrowable) {
		return builds, nil
	}
	platformOf, err := s.platformsOfMachines(ctx, builds)
	if err != nil {
		return nil, err
	}
	for i, b := range builds {
		if b.isNarrowable() {
			builds[i].platforms = b.narrowedPlatforms(platformOf)
		}
	}
	return builds, nil
}

// nodesForBuiltImages returns the nodes that can run a built image. If there is none, the error names source.
func (s imageStep) nodesForBuiltImages(ctx context.Context, source compose.Position) ([]*api.Node, error) {
	serving, err := skep.NewImagesClient(s.Retrying).ListImageNodes(ctx, &skep.ListImageNodesRequest{})
	if err != nil {
		return nil, err
	}
	if serving.GetProblem() != "" {
		return nil, fmt.Errorf("%s: no node can run a built image: %s", source, serving.GetProblem())
	}
	all, err := s.stack.Swarm.Nodes()
	if err != nil {
		return nil, err
	}
	nodes := slices.DeleteFunc(slices.Clone(all), func(n *api.Node) bool { return !slices.Contains(serving.NodeIds, n.GetId()) })
	if len(nodes) == 0 {
		return nil, fmt.Errorf("%s: no node can run a built image: start swarmd with --engine, or push the image to a registry and set image", source)
	}
	return nodes, nil
}

func (b build) platformsAmong(nodes []*api.Node) ([]string, error) {
	var allowed, eligible []string
	for _, n := range nodes {
		platform := nodePlatform(n)
		if !b.allows(platform) {
			continue
		}
		allowed = append(allowed, platform)
		if slices.ContainsFunc(b.users, func(s compose.Service) bool { return model.MeetsConstraints(n, s.Spec.Task.GetPlacement()) }) {
			eligible = append(eligible, platform)
		}
	}
	if len(allowed) == 0 {
		return nil, fmt.Errorf("%s: no node has the platform %s; change or remove it", b.users[0].Source, strings.Join(b.Platforms, " or "))
	}
	if len(eligible) == 0 { // a node may get its labels later
		return distinct(allowed), nil
	}
	return distinct(eligible), nil
}

// allows reports whether the files let b be built for the platform of a node.
func (b build) allows(platform string) bool {
	matches := func(named string) bool { return strings.HasPrefix(named+"/", platform+"/") }
	return len(b.Platforms) == 0 || slices.ContainsFunc(b.Platforms, matches)
}

// isNarrowable reports whether b may need fewer platforms than it has, because each of its users runs on one machine.
func (b build) isNarrowable() bool {
	if len(b.Platforms) > 0 || len(b.platforms) < 2 {
		return false
	}
	return !slices.ContainsFunc(b.users, func(s compose.Service) bool { return !placement.IsSingle(s.Spec) })
}

// platformsOfMachines returns the platform of each single service's machine, by service name. A plan with the unbuilt
// images finds those machines.
func (s imageStep) platformsOfMachines(ctx context.Context, builds []build) (map[string]string, error) {
	nodes, err := s.stack.Swarm.Nodes()
	if err != nil {
		return nil, err
	}
	unbuilt := s.imagesOfUsers(builds, make([]string, len(builds)))
	trial := s.stack.withServices(withBuiltImages(s.stack.Services, unbuilt))
	plan, _ := s.askForPlan(ctx, trial.request()) // the real plan reports any fault
	platformOf := map[string]string{}
	for _, m := range plan.GetMachines() {
		if i := slices.IndexFunc(nodes, func(n *api.Node) bool { return n.Id == m.NodeId }); i >= 0 {
			platformOf[m.Service] = nodePlatform(nodes[i])
		}
	}
	return platformOf, nil
}

// narrowedPlatforms returns the platforms of the machines of b's users, or all of b's unless it has each of those.
func (b build) narrowedPlatforms(platformOf map[string]string) []string {
	var needed []string
	for _, s := range b.users {
		platform := platformOf[nameOf(s)]
		if !slices.Contains(b.platforms, platform) {
			return b.platforms
		}
		needed = append(needed, platform)
	}
	return distinct(needed)
}

// placementPlatforms returns the platforms of b as placement constraints.
func (b build) placementPlatforms() []*api.Platform {
	found := &skep.ResolveImageResponse{}
	for _, platform := range b.platforms {
		parts := append(strings.Split(platform, "/"), "")
		found.Platforms = append(found.Platforms, &skep.ResolveImageResponse_Platform{Os: parts[0], Architecture: parts[1]})
	}
	return registry.PlacementPlatforms(found)
}

func nodePlatform(n *api.Node) string {
	p := n.GetDescription().GetPlatform()
	architecture := model.Architecture(p.GetArchitecture())
	if version, isARM := strings.CutPrefix(architecture, "armv"); isARM {
		architecture = "arm/v" + strings.TrimSuffix(version, "l")
	}
	return p.GetOs() + "/" + architecture
}

func distinct(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
