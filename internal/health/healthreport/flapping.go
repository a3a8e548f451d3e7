package healthreport

import (
	"fmt"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/state"
)

// checkFlapping reports the nodes that keep going down. That is then the cause of each absence and of what follows
// from it, so it must run after the checks that name a cause.
func (h *check) checkFlapping() {
	for _, m := range h.machines {
		id := m.Engine.GetId()
		absences := h.Absences[id]
		if !absences.Flaps(h.Now) || h.isSilenced(m.Engine) {
			continue
		}
		down := problem.NodeDown.ID(id)
		for _, p := range h.response.Problems {
			if p.Id == down || p.CausedBy == down {
				p.CausedBy = problem.NodeFlapping.ID(id)
			}
		}
		f := finding{
			kind: problem.NodeFlapping, about: h.ofNode(id), worse: h.find(down).GetSeverity() == skep.Problem_CRITICAL,
			what: fmt.Sprintf("node %s keeps going down", state.NodeName(m.Engine)),
			why: fmt.Sprintf("its heartbeats have stopped %d times; this ends once it has stayed up for %s",
				absences.Count, durationText(problem.CalmPeriod)),
		}
		if len(h.machines) > 1 {
			f.next = fmt.Sprintf("%s; to keep tasks off it meanwhile, run 'swarmctl node drain %s'", f.kind.Remedy(f.about.name), f.about.name)
		}
		h.report(f)
	}
}
