package orchestrator

import (
	"skep/api"
	"skep/internal/network/ingress"
	"skep/internal/state"
	"skep/model"
)

// announcesPorts reports whether t may have made other tasks outdated by starting. See package ingress.
func announcesPorts(t *api.Task) bool { return ingress.Started(t) && ingress.Extended(t) }

// servesPorts reports whether t runs with a published port.
func servesPorts(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_RUNNING && len(t.GetEndpoint().GetPorts()) > 0
}

// markMissedPorts makes the tasks outdated that cannot keep one of their ingress ports open.
func (p *planner) markMissedPorts(k key) {
	for t, missed := range ingress.Missed(p.s) {
		if p.out.Full() {
			p.out.Again(k)
			return
		}
		t = model.Shallow(t)
		state.SetMissedPorts(t, missed)
		p.out.Update(t)
		p.out.Again(key{aspect: aspectSpec, id: t.GetServiceId()})
	}
}
