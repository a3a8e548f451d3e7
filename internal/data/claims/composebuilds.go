package claims

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/model/swarmname"
	"skep/store"
)

// ComposeBuilds returns the images that the services of a stack have run under Compose, as their machines know them.
func (x *Index) ComposeBuilds(s *store.Snapshot, stack string) (builds []*skep.ComposeBuild) {
	for n := range s.Nodes.All() {
		for _, p := range x.Inventory(n.GetId()).GetReport().GetComposePredecessors() {
			if p.Build == nil || p.Project != stack && p.Project != stack+OutsideSuffix {
				continue
			}
			// A node knows only its own tasks. If the service has a claim on another node, a newer image may have run
			// there and converted the data. The node's TaskImage is then unreliable, as it is after a failed report.
			hasDataElsewhere := slices.ContainsFunc(x.all(), func(c *skep.VolumeClaim) bool {
				return c.Service == swarmname.OfService(stack, p.Service) && c.NodeId != n.GetId()
			})
			mayLackTasks := hasDataElsewhere || x.Inventory(n.GetId()).GetError() != ""
			if p.Build.TaskImage != "" && mayLackTasks {
				continue
			}
			build := proto.CloneOf(p.Build)
			build.Project, build.Service, build.HasData = p.Project, p.Service, len(p.Mounts) > 0
			builds = append(builds, build)
		}
	}
	return builds
}
