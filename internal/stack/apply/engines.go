package apply

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/olderengine"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// reviewEngines refuses new tasks of a project's service for an engine that would give them a whole volume in place of
// its subpath, and warns of what else an engine would ignore. old is nil for a new service.
func (d *Deployment) reviewEngines(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, change *skep.StackChange) error {
	if d.Options.Rollback {
		return nil
	}
	var engines, unpaired []*api.Node
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if model.RunsSwarmd(m.Engine) {
			continue
		}
		engines = append(engines, m.Engine)
		if !m.Paired() {
			unpaired = append(unpaired, m.Engine)
		}
	}
	if warning := olderengine.SubpathWarning(engines, spec.Task); warning != "" {
		if state.IsProject(spec) && d.changesTasks(s, old, spec) {
			return model.Errorf(model.Precondition, "%s; to mount the whole volume, remove subpath", warning)
		}
		remark.AddWarnings(change, remark.OldEngine, warning)
	}
	if spec.Task.GetContainer().GetOomScoreAdj() == 0 {
		return nil
	}
	if hosts := olderengine.Lacking(olderengine.OOMScore, unpaired, spec.Task); len(hosts) > 0 {
		remark.AddWarnings(change, remark.OldEngine, fmt.Sprintf("oom_score_adj has no effect on %.200s, because Docker before version %d "+
			"needs swarmd for that in a swarm: upgrade Docker, or install Skep there", strings.Join(hosts, ", "), olderengine.OOMScore))
	}
	return nil
}
