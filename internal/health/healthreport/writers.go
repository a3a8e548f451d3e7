package healthreport

import (
	"fmt"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// checkWriters reports the slots that have two containers on one volume, although their service stops first.
func (h *check) checkWriters() {
	s := h.Snapshot
	if s == nil {
		return
	}
	x := claims.NewIndex(s)
	for svc := range s.Services.All() {
		if !claims.HasLocalData(svc) || mayOverlap(svc) {
			continue
		}
		for _, writers := range x.DoubleWriters(s, svc) {
			h.report(twoWriters(svc, writers[0], writers[len(writers)-1]))
		}
	}
}

// mayOverlap reports whether svc asks for two tasks of a slot at once. So can a job, whose runs may overlap.
func mayOverlap(svc *api.Service) bool {
	spec := svc.GetSpec()
	return model.Job(spec) ||
		spec.GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST || spec.GetRollback().GetOrder() == api.UpdateConfig_START_FIRST
}

func twoWriters(svc *api.Service, other, current *claims.TaskWriter) finding {
	node := state.NodeName(current.Node)
	about := ofName(current.TaskID)
	about.nodeID = current.Node.GetId()
	about.services, about.data = []string{store.NameOf(svc)}, current.Data
	return finding{
		kind: problem.TwoWriters, about: about,
		what: fmt.Sprintf("two containers of one replica of service %s write to %s on node %s",
			store.NameOf(svc), claims.DataName(current.Data), node),
		why:  fmt.Sprintf("task %s still runs beside task %s, and two writers can destroy the data", other.TaskID, current.TaskID),
		next: fmt.Sprintf("run 'docker stop %s' on %s, then check the data", other.Container, node),
	}
}
