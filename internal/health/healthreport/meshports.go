package healthreport

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/network/ingress"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/store"
)

// checkMeshPorts notes the single services of projects that have kept ports in the routing mesh, although their files do
// not ask for it.
func (h *check) checkMeshPorts() {
	if h.Snapshot == nil {
		return
	}
	for svc := range h.Snapshot.Services.All() {
		spec := svc.GetSpec()
		namesStartFirst := spec.GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST && state.DefaultOrderOf(spec) == ""
		if !placement.IsSingle(spec) || state.NamesIngress(spec) || namesStartFirst {
			continue
		}
		var numbers []string
		for _, p := range state.PortsIn(api.PortConfig_INGRESS, spec) {
			numbers = append(numbers, fmt.Sprint(cmp.Or(p.PublishedPort, p.TargetPort)))
		}
		if len(numbers) == 0 {
			continue
		}
		h.report(finding{
			kind: problem.PortInMesh, about: ofService(svc),
			what: fmt.Sprintf("service %s publishes %s through the routing mesh", store.NameOf(svc), someNames(slices.Compact(numbers))),
			why:  "every visitor gets a private address, which an allow list of private ranges admits",
		})
	}
}

// checkRefusedPorts reports the running tasks that a fault of Docker's nftables backend cuts off from the routing mesh.
func (h *check) checkRefusedPorts() {
	if h.Snapshot == nil {
		return
	}
	engines := ingress.EnginesOf(h.Snapshot)
	for svc := range h.Snapshot.Services.All() {
		runsOn := func(n *api.Node) bool {
			return slices.ContainsFunc(slices.Collect(h.Snapshot.TasksOn(n.GetId())), func(t *api.Task) bool {
				return t.GetServiceId() == svc.GetId() && t.GetStatus().GetState() == api.TaskState_RUNNING
			})
		}
		if refusal, found := engines.Refusal(svc, runsOn); found {
			h.report(finding{
				kind: problem.PortRefused, about: ofService(svc), why: "its " + refusal.What, next: refusal.Remedy,
				what: fmt.Sprintf("service %s refuses visitors of the routing mesh", store.NameOf(svc)),
			})
		}
	}
}
