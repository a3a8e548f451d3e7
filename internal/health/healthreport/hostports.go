package healthreport

import (
	"fmt"
	"time"

	"skep/internal/health/problem"
	"skep/internal/sites/site"
)

// portMoveLifetime is how long a move is reported. The swarm cannot tell whether DNS has followed it.
const portMoveLifetime = 24 * time.Hour

// checkHostPorts reports the host ports that have gone to another machine. The problem's node is the former one.
func (h *check) checkHostPorts() {
	stored := site.Stored(h.Snapshot)
	for _, svc := range site.Services(h.Snapshot) {
		history := svc.PortHistory(h.Snapshot, stored[svc.GetId()].GetHostPorts(), h.Now)
		if history.GetFormer() == nil || len(svc.Tasks) == 0 || h.Now.Sub(history.MovedAt.AsTime()) >= portMoveLifetime {
			continue
		}
		about := ofService(svc.Service)
		about.nodeID = history.Former.NodeId
		h.report(finding{
			kind: problem.HostPortMoved, about: about, why: "requests to the old address fail",
			what: fmt.Sprintf("service %s has taken %s from %s to %s",
				svc.Name(), site.HostPorts(svc.Service), site.AddressText(history.Former), site.AddressText(history.Current)),
		})
	}
}
