package sim

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/manager/controlapi"
	"skep/model"
	"skep/store"
)

// update changes the spec of a service.
func (w *world) update(service, options string) {
	s := w.Store.Read()
	if svc, _ := s.Services.Get(service); !w.updatePending(s, svc) {
		w.lastGood[service] = svc.GetSpec().GetTask()
		w.noteUntested(s, svc)
	}
	w.exec("service %s %s", service, options)
	w.recordSpec(service)
	// The history of a global service on a node that takes no tasks is nothing to replace.
	replaceable := func(t *api.Task) bool {
		return occupies(t) && (t.GetSlot() > 0 || wanted(t) || accepts(nodeOf(s, t), t.GetSpec()))
	}
	if !slices.ContainsFunc(slices.Collect(s.TasksOf(service)), replaceable) {
		svc, _ := w.Store.Read().Services.Get(service)
		w.noteUntested(w.Store.Read(), svc) // there is no task to replace
	}
}

// rollBack requests a rollback, which declares the previous spec good.
func (w *world) rollBack(service string) {
	w.settle()
	w.createObjects() // the API rejects a spec with missing objects
	prev, _ := w.Store.Read().Services.Get(service)
	if prev.GetPreviousSpec() != nil {
		w.lastGood[service] = prev.GetPreviousSpec().GetTask()
	}
	w.exec("rollback %s", service)
	cur, _ := w.Store.Read().Services.Get(service)
	w.recordRollback(prev, cur)
}

// updatePending reports whether svc has a spec that is not fully rolled out.
func (w *world) updatePending(s *store.Snapshot, svc *api.Service) bool {
	if isRollback(svc) {
		return false
	}
	if status := svc.GetUpdateStatus(); status != nil && state.OutcomeOf(status) != state.Succeeded {
		return true // checkCompletion verifies a success
	}
	stopped, current := false, svc.GetUpdateStatus() != nil
	for t := range s.TasksOf(svc.GetId()) {
		n := nodeOf(s, t)
		if wanted(t) && w.outdated(svc, t, n) && (t.GetSlot() > 0 || n.GetSpec().GetAvailability() != api.NodeSpec_PAUSE) {
			return true
		}
		stopped = stopped || (t.GetSlot() > 0 && occupies(t))
		current = current || !w.outdated(svc, t, n)
	}
	return stopped && !current
}

// checkRollbackTargets checks that updates would roll back, and did roll back, to the last good spec.
func (w *world) checkRollbackTargets(s *store.Snapshot) {
	for svc := range s.Services.All() {
		if model.Job(svc.GetSpec()) {
			continue // a job has no rolling updates
		}
		w.checkTargetCanRun(s, svc)
		target := svc.GetPreviousSpec()
		switch {
		case isRollback(svc):
			target = svc.GetSpec()
		case svc.GetUpdateStatus() == nil, state.OutcomeOf(svc.GetUpdateStatus()) == state.Succeeded:
			continue
		}
		if good := w.lastGood[svc.GetId()]; !proto.Equal(target.GetTask(), good) {
			w.fail("the rollback target of %s is {%v}, want {%v}", svc.GetId(), target.GetTask(), good)
		}
	}
}

// createObjects creates the secrets and the network that services may use, unless they exist.
func (w *world) createObjects() {
	s := w.Store.Read()
	for _, name := range []string{"x1", "x2", "x3"} {
		if _, ok := s.Secrets.Get(name); !ok {
			w.exec("secret %s", name)
		}
	}
	if _, ok := s.Networks.Get("small"); !ok {
		w.exec("network small subnet=10.0.1.0/28") // small enough to be exhausted
	}
}

// removeObject asks the control API to remove a secret or network. The API must refuse if the rollback
// target of an unfinished update needs it.
func (w *world) removeObject() {
	server := controlapi.New(controlapi.Config{Store: w.Store})
	kind, id := "secret", pick(w, "x1", "x2", "x3", "small")
	var err error
	if id == "small" {
		kind = "network"
		_, err = server.RemoveNetwork(context.Background(), &api.RemoveNetworkRequest{NetworkId: id})
	} else {
		_, err = server.RemoveSecret(context.Background(), &api.RemoveSecretRequest{SecretId: id})
	}
	if err != nil {
		return // in use, or already removed
	}
	w.record("remove " + kind + " " + id)
	s := w.Store.Read()
	for svc := range s.Services.All() {
		good := w.lastGood[svc.GetId()]
		needed := slices.ContainsFunc(good.GetNetworks(), func(n *api.NetworkAttachmentConfig) bool { return n.GetTarget() == id }) ||
			slices.ContainsFunc(good.GetContainer().GetSecrets(), func(r *api.SecretReference) bool { return r.GetSecretId() == id })
		if needed && !model.Job(svc.GetSpec()) && w.updatePending(s, svc) {
			w.fail("%s %s was removed, but %s needs it to roll back", kind, id, svc.GetId())
		}
	}
}

// checkUpdatesEnd checks that every update ends without an operator's help and without any repair.
func (w *world) checkUpdatesEnd() {
	if w.large {
		return // updating hundreds of nodes one by one takes long and shows nothing new
	}
	stuck := w.awaitUpdates()
	if w.calm && len(stuck) > 0 && !slices.ContainsFunc(stuck, w.hasLiveNewTask) {
		w.wait(calmDeadline) // an update whose tasks were all evicted too early ends at its start deadline
		stuck = w.awaitUpdates()
	}
	if len(stuck) > 0 {
		w.fail("the update of %s does not end", stuck[0].GetId())
	}
}

// awaitUpdates gives the updates time to end, and returns the services whose update has not.
func (w *world) awaitUpdates() []*api.Service {
	for rounds := 20 + 10*w.Store.Read().Tasks.Len(); ; rounds-- {
		w.work(4)
		services := slices.Collect(w.Store.Read().Services.All())
		updating := slices.DeleteFunc(services, func(svc *api.Service) bool { return !model.Updating(svc) })
		if len(updating) == 0 || rounds == 0 {
			return updating
		}
		w.wait(5 * time.Minute)
	}
}

func (w *world) hasLiveNewTask(svc *api.Service) bool {
	tasks := slices.Collect(w.Store.Read().TasksOf(svc.GetId()))
	return slices.ContainsFunc(tasks, func(t *api.Task) bool { return live(t) && hasCurrentVersion(svc, t) })
}
