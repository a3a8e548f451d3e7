package healthreport

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// checkResolvers reports the tasks that started before their machine had a name server.
func (h *check) checkResolvers() {
	if h.Snapshot == nil {
		return
	}
	x := claims.NewIndex(h.Snapshot)
	for _, n := range h.listed {
		if !x.Reports(n) {
			continue
		}
		var tasks, services []string
		for _, id := range x.Inventory(n.GetId()).GetReport().GetTasksWithoutResolver() {
			t, _ := h.Snapshot.Tasks.Get(id)
			svc, exists := h.Snapshot.Services.Get(t.GetServiceId())
			staysRunning := t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.GetDesiredState())
			if exists && staysRunning && !model.Job(svc.GetSpec()) {
				tasks = append(tasks, describe.TaskName(t))
				services = append(services, store.NameOf(svc))
			}
		}
		if len(tasks) == 0 {
			continue
		}
		slices.Sort(tasks)
		slices.Sort(services)
		about := h.ofNode(n.GetId())
		about.services = slices.Compact(services)
		h.report(finding{
			kind: problem.NoResolver, about: about,
			what: fmt.Sprintf("%s cannot resolve outside names on node %s", someNames(tasks), state.NodeName(n)),
			why:  "the machine got its name server only later, and Docker gives a container the servers that are known at its start",
			next: fmt.Sprintf("run 'swarmctl service restart %s'", strings.Join(about.services, " ")),
		})
	}
}
