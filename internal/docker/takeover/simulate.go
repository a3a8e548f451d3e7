package takeover

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"skep/api"
	"skep/control/allocator"
	"skep/control/orchestrator"
	"skep/control/scheduler"
	"skep/loop"
	"skep/model"
	"skep/store"
)

// maxSteps bounds a simulation. It allows for over a million writes.
const maxSteps = 10_000

// simulate does to a scratch store what a newly elected Skep leader would.
func simulate(scratch *store.Store) error {
	runner := loop.NewRunner(loop.Config{
		Store: scratch, Loops: []loop.Any{orchestrator.Loop(), allocator.Loop(), scheduler.Loop()},
		NewID: func() string { return model.NewID(rand.Reader) }, Rand: mathrand.New(mathrand.NewPCG(0, 0)),
	})
	defer runner.Close()
	for range maxSteps {
		if _, busy, err := runner.Step(time.Now()); err != nil || !busy {
			return err
		}
	}
	return errors.New("they do not converge")
}

// compare reports the disruptive changes that a simulation made.
func (r *Report) compare(before, after *store.Snapshot) {
	for t := range before.Tasks.All() {
		if next, ok := after.Tasks.Get(t.GetId()); isActive(t) && (!ok || !isActive(next)) {
			r.Restarts = append(r.Restarts, fmt.Sprintf("%s will stop: %s", model.TaskName(t), cmp.Or(model.WhyStopped(next), "its service does not need it")))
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
