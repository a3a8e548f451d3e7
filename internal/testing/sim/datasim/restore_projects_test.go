package datasim

import (
	"testing"

	"skep/api/skep"
)

func TestARestoreTakesTheWaitingServicesOfItsProjectAlong(t *testing.T) {
	t.Parallel()
	const inProject = "compose=true stack=shop"
	restoreScene(t, "a lost machine", "local-data=hold "+inProject, func(s scene) {
		s.deploy("web", inProject)
		s.deploy("watcher", inProject+" gateway")
		s.deploy("other", "compose=true stack=other gateway constraint=node.id!="+s.b.id)
		s.expectOn("other", s.a)
		s.deploy("other", "constraint=none")
		s.expectOn("web", s.a)
		s.expectOn("watcher", s.a)

		s.power(s.a, false)
		s.expectWait("web", "because its project has volume data there")
		s.expectWait("watcher", "because it uses host-gateway there")
		s.mustRestore(&skep.PlanVolumeRestoresRequest{})
		s.expectRestored(s.b)
		s.expectOn("web", s.b)
		s.expectOn("watcher", s.b)
		s.expectWait("other", "because it uses host-gateway there")
	})
}
