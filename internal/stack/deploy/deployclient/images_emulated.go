package deployclient

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/images/imagechoice"
	"skep/internal/project/compose"
	"skep/model"
)

// allowEmulation removes the platforms of each image that a machine emulates. They would keep the service from that machine.
func (s imageStep) allowEmulation(services []compose.Service, choices []imagechoice.Choice) error {
	for i, c := range choices {
		service := services[slices.IndexFunc(services, func(other compose.Service) bool { return nameOf(other) == c.Service })]
		if c.Use == nil && service.Platform == "" {
			continue
		}
		nodes, err := s.stack.Swarm.Nodes()
		if err != nil {
			return err
		}
		if hasRunEmulated(c, nodes) || asksForEmulation(c, service.Platform, nodes) {
			choices[i].Platforms = nil
		}
	}
	return nil
}

// hasRunEmulated reports whether an image has last run on a node whose platform it lacks.
func hasRunEmulated(c imagechoice.Choice, nodes []*api.Node) bool {
	i := slices.IndexFunc(nodes, func(n *api.Node) bool { return n.Id == c.Use.GetNodeId() })
	if i < 0 || c.Use.GetRestored() {
		return false
	}
	platform := nodes[i].GetDescription().GetPlatform()
	return platform != nil && !model.RunsOn(platform, c.Platforms)
}

// asksForEmulation reports whether an image has the platform that the files name, which may be "", and that of no node.
func asksForEmulation(c imagechoice.Choice, platform string, nodes []*api.Node) bool {
	system, rest, _ := strings.Cut(platform, "/")
	architecture, _, _ := strings.Cut(rest, "/")
	if platform == "" || !model.RunsOn(&api.Platform{Os: system, Architecture: architecture}, c.Platforms) {
		return false
	}
	return !slices.ContainsFunc(nodes, func(n *api.Node) bool { return model.RunsOn(n.GetDescription().GetPlatform(), c.Platforms) })
}
