package healthreport

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// checkDevices reports the services that run on although their node has lost what their host settings need. A task
// that waits for it is reported like any other that cannot start.
func (h *check) checkDevices() {
	if h.Snapshot == nil {
		return
	}
	services := slices.DeleteFunc(slices.Collect(h.Snapshot.Services.All()), func(svc *api.Service) bool {
		return !state.HasHostSettings(svc.GetSpec().GetTask())
	})
	for _, svc := range services {
		for _, t := range site.RunningTasks(h.Snapshot, svc) {
			n, _ := h.Snapshot.Nodes.Get(t.GetNodeId())
			neverHad := state.NeedSetOf(pair.Lacks(n, t.GetSpec())) // as on a node that is no longer paired
			if lacking := slices.DeleteFunc(pair.LacksNow(n, t.GetSpec()), neverHad.Has); len(lacking) > 0 {
				h.report(finding{
					kind: problem.DeviceMissing, about: ofService(svc),
					what: fmt.Sprintf("service %s has lost %s", store.NameOf(svc), state.NeedsText(lacking)),
					why:  fmt.Sprintf("node %s no longer has it, and the task still runs there", state.NodeName(n)),
				})
				break
			}
		}
	}
}
