package imagesim_test

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

func imageOf(spec *api.TaskSpec) string { return spec.GetContainer().GetImage() }

func wanted(t *api.Task) bool { return model.Wanted(t.GetDesiredState()) }

func assigned(t *api.Task) bool { return t.GetStatus().GetState() >= api.TaskState_ASSIGNED }

func (w *world) working(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_RUNNING && wanted(t) && w.machineOf(t).active()
}

// siblings returns the other wanted tasks in the slot of t.
func siblings(s *store.Snapshot, t *api.Task) []*api.Task {
	return slices.DeleteFunc(slices.Collect(s.TasksOf(t.GetServiceId())), func(o *api.Task) bool {
		sameSlot := o.GetSlot() == t.GetSlot() && (t.GetSlot() > 0 || o.GetNodeId() == t.GetNodeId())
		return !sameSlot || !wanted(o) || o.GetId() == t.GetId()
	})
}

// settle runs the loops until they are idle, and checks which tasks they assigned and stopped.
func (w *world) settle() {
	before := w.Store.Read()
	w.Settle(w)
	prepared := func(t *api.Task) bool {
		return t.GetStatus().GetState() == api.TaskState_READY || t.GetStatus().GetState() == api.TaskState_RUNNING
	}
	for _, t := range w.Tasks() {
		old, _ := before.Tasks.Get(t.GetId())
		image := imageOf(t.GetSpec())
		if t.GetStatus().GetState() == api.TaskState_ASSIGNED && !assigned(old) {
			if m := w.machineOf(t); !m.pulls(image) && !m.pulled[image] {
				w.Fatalf("task %s was assigned to %s, which cannot get %s", t.GetId(), m.engine, image)
			}
		}
		if w.working(old) && !wanted(t) && !slices.ContainsFunc(siblings(before, old), prepared) {
			w.Fatalf("working task %s was stopped before its replacement was prepared", t.GetId())
		}
	}
}

// crash makes a task exit if it works. If it has the image of its service, its replacement must find a machine.
func (w *world) crash(t *api.Task) {
	if !w.working(t) {
		return
	}
	alone := len(siblings(w.Store.Read(), t)) == 0
	w.report(t, api.TaskState_FAILED)
	w.settle()
	svc := w.service(t.GetServiceId()) // the exit may have caused a rollback
	current := imageOf(t.GetSpec()) == imageOf(svc.GetSpec().GetTask()) && !model.UpdatePaused(svc)
	if alone && current && !slices.ContainsFunc(siblings(w.Store.Read(), t), assigned) {
		w.Fatalf("task %s has no replacement, although its machine has the image", t.GetId())
	}
}

// checkRefusal checks the result of an update of old to an image.
func (w *world) checkRefusal(old *api.Service, image string, err error) {
	may, must := false, false
	known := image == imageOf(old.GetSpec().GetTask()) || image == imageOf(old.GetPreviousSpec().GetTask())
	for t := range w.Store.Read().TasksOf(old.GetId()) {
		if model.IsGlobal(old.GetSpec()) && !known && wanted(t) && !w.machineOf(t).pulls(image) {
			may = true
			must = must || w.working(t) && !w.machineOf(t).pulled[image]
		}
	}
	if err != nil && !may || err == nil && must {
		w.Fatalf("the update of %s returned %v", old.GetId(), err)
	}
}

func (w *world) statusOf(service string) *skep.ServiceConvergence {
	s := w.Store.Read()
	return orchestrator.ConvergenceAt(w.Now(), w.service(service), s.TasksOf(service), &s.Nodes)
}

// checkStatus checks the services that are reported as converged.
func (w *world) checkStatus() {
	for _, service := range services() {
		if w.statusOf(service).GetState() != skep.ServiceConvergence_CONVERGED {
			continue
		}
		spec := w.service(service).GetSpec()
		image, running, replicas := imageOf(spec.GetTask()), map[*machine]bool{}, uint64(0)
		for t := range w.Store.Read().TasksOf(service) {
			if !w.working(t) {
				continue
			}
			if imageOf(t.GetSpec()) != image {
				w.Fatalf("%s is reported as converged, but task %s has another image", service, t.GetId())
			}
			running[w.machineOf(t)] = true
			replicas++
		}
		skipped := func(m *machine) bool { return m.active() && m.pulls(image) && !running[m] }
		if model.IsGlobal(spec) && slices.ContainsFunc(w.machines, skipped) || replicas < spec.GetReplicated().GetReplicas() {
			w.Fatalf("%s is reported as converged, but lacks a task", service)
		}
	}
}

// checkNewLeader checks that a new leader changes no node and no decision about a task.
func (w *world) checkNewLeader() {
	before := w.Store.Read()
	w.exec("lead")
	w.settle()
	for n := range w.Store.Read().Nodes.All() {
		if old, _ := before.Nodes.Get(n.GetId()); old != n {
			w.Fatalf("a new leader changed node %s from {%v} to {%v}", n.GetId(), old.GetSpec(), n.GetSpec())
		}
	}
	for _, t := range w.Tasks() {
		if old, _ := before.Tasks.Get(t.GetId()); old.GetDesiredState() != t.GetDesiredState() || assigned(old) != assigned(t) {
			w.Fatalf("a new leader changed task %s", t.GetId())
		}
	}
}
