package takeover

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/internal/stack/dryrun"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// maxSteps bounds a simulation. It allows for over a million writes.
const maxSteps = 10_000

// elect returns the state after a newly elected Skep leader has acted on s.
func elect(s *store.Snapshot) (*store.Snapshot, error) {
	leader := dryrun.NewLeader(s, time.Now())
	defer leader.Close()
	for range maxSteps {
		if _, busy, err := leader.Step(); err != nil || !busy {
			return leader.Store.Read(), err
		}
	}
	return leader.Store.Read(), errors.New("they do not converge")
}

// compare reports the disruptive changes that a simulation made.
func (r *Report) compare(before, after *store.Snapshot) {
	for t := range before.Tasks.All() {
		if next, ok := after.Tasks.Get(t.GetId()); isActive(t) && (!ok || !isActive(next)) {
			r.Restarts = append(r.Restarts, fmt.Sprintf("%s will stop: %s", model.TaskName(t), cmp.Or(state.StopText(next), "its service does not need it")))
		}
	}
	for t := range after.Tasks.All() {
		if _, existed := before.Tasks.Get(t.GetId()); !existed {
			r.Restarts = append(r.Restarts, fmt.Sprintf("service %s will get a new task", t.GetServiceAnnotations().GetName()))
		}
	}
	for service := range before.Services.All() {
		next, _ := after.Services.Get(service.GetId())
		for _, held := range allocations(service.GetEndpoint()) {
			if !slices.Contains(allocations(next.GetEndpoint()), held) {
				r.block("service %s would lose %s: update or recreate it first", store.NameOf(service), held)
			}
		}
	}
}

func allocations(e *api.Endpoint) []string {
	var held []string
	for _, vip := range e.GetVirtualIps() {
		if vip.GetAddr() != "" {
			held = append(held, "virtual IP "+vip.GetAddr())
		}
	}
	for _, port := range e.GetPorts() {
		held = append(held, "port "+model.PortText(port))
	}
	return held
}
