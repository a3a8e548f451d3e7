package healthreport

import (
	"skep/internal/health/problem"
	"skep/internal/network/ipvs"
)

// checkIPVS reports the tasks that are cut off because their node lacks IPVS.
func (h *check) checkIPVS() {
	if h.Snapshot == nil {
		return
	}
	for _, cutoff := range ipvs.Cutoffs(h.Snapshot, ipvs.Scope{}) {
		about := h.ofNode(cutoff.Node.GetId())
		about.services = cutoff.Affected
		h.report(finding{
			kind: problem.NoIPVS, about: about, what: cutoff.What(), next: cutoff.Remedy(),
			why: "Docker needs that part of the kernel for a service's virtual IP and for an ingress port",
		})
	}
}
