package move

import (
	"fmt"

	"skep/api"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file keeps a move from dropping the data in anonymous volumes, which end with their tasks.

// checkAnonymousData refuses to stop a task whose anonymous volume may have the only copy of some data. Only a plan
// checks that, so a cache that fills during the copy does not cancel a move.
func (p *planner) checkAnonymousData(stopped []*api.Task) {
	for _, t := range stopped {
		svc, exists := p.s.Services.Get(t.ServiceId)
		if !exists || model.Job(svc.Spec) || !wanted(t) {
			continue
		}
		// Replicas do not share such a volume, so a service with several cannot depend on one.
		isDispensable := !claims.HasOneReplica(svc) || state.LocalDataPolicyOf(svc.Spec.Annotations) == state.LocalDataMove
		volumes, _ := anonymous.VolumesOf(p.s, p.index, t)
		for _, v := range volumes {
			if !v.HasData {
				continue
			}
			loss := fmt.Sprintf("service %s would lose the data in its anonymous volume at %.200s: "+
				"to keep it, first take the steps that 'swarmctl cluster health' prints", store.NameOf(svc), v.Target)
			if isDispensable || v.IsBuilt() { // only a swarmd up to release 0.13.0 reports that, and it counts caches
				p.warn("%s", loss)
			} else {
				p.addObstacles([]string{loss + "; to give it up, " + howToMoveStopped(svc)})
			}
		}
	}
}

// howToMoveStopped says how to move a service with one replica while it has no task.
func howToMoveStopped(svc *api.Service) string {
	if stack := claims.StackOf(svc); stack != "" {
		return fmt.Sprintf("run 'swarmctl stack stop %s' before the move, and 'swarmctl stack start %[1]s' after it", escape.Argument(stack))
	}
	return fmt.Sprintf("run 'swarmctl service scale %s=0' before the move, and 'swarmctl service scale %[1]s=1' after it", store.NameOf(svc))
}
