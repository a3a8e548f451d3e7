package deploysim

import (
	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// checkWrites checks a transaction of a deploy. s already holds it.
func (w *world) checkWrites(s *store.Snapshot, changes []store.Change) {
	for _, c := range changes {
		old, _ := c.Old.(*api.Service)
		switch next := c.New.(type) {
		case *api.Service:
			w.note("%s becomes %v", store.NameOf(next), settingsOf(next.Spec))
			if w.disks != nil {
				w.checkSaved(s, next)
			}
			switch {
			case w.asked != nil:
				w.checkAsked(s, old, next)
			case w.mounts != nil:
				w.checkDowngrade(s, old, next)
			case w.project:
				w.checkUndoTarget(s, old, next)
			default:
				w.checkOrder(s, old, next)
			}
		case *api.Resource:
			if d, ok := state.DeployOf(next); ok && d.Phase == skep.StackDeploy_ENDED && !w.judged[d.Id] {
				w.judged[d.Id] = true
				w.note("%s ends: %s %s", d.Id, d.Outcome, d.Cause)
				w.checkOutcome(s, d)
			}
		case nil:
			if old != nil {
				w.note("%s is removed", store.NameOf(old))
				w.checkPulledFirst(s, old)
			}
		}
	}
}

// checkPulledFirst checks that a deploy gives up a running service for its successor only once a node has the image.
func (w *world) checkPulledFirst(s *store.Snapshot, removed *api.Service) {
	r, _ := s.Resources.Get(state.ReturnPointID(stackName, oldName))
	point, _ := state.ReturnPointOf(r)
	image := w.submitted[point.GetDeployId()][newName].image
	if store.NameOf(removed) != oldName || image == "" || w.pulled[image] {
		return
	}
	for t := range s.TasksOf(removed.Id) {
		if t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.DesiredState) {
			w.Fatalf("%s was removed before %s was pulled", oldName, image)
		}
	}
}

// checkOrder checks that a deploy gives a service a new image only while its dependency has worked.
func (w *world) checkOrder(s *store.Snapshot, old, next *api.Service) {
	name := store.NameOf(next)
	r, _ := s.Resources.Get(state.ReturnPointID(stackName, name))
	point, _ := state.ReturnPointOf(r)
	if settingsOf(point.GetWritten()) != settingsOf(next.Spec) || settingsOf(old.GetSpec()).image == settingsOf(next.Spec).image {
		return // an undo has no point, and does not wait for a failed dependency
	}
	other := w.dependsOn[name]
	if want := w.submitted[point.DeployId][other]; want.image != "" && (!works(want.image) || !w.hasRun(s, other, want.image)) {
		w.Fatalf("%s was written before %s ran %s", name, other, want.image)
	}
}

func (w *world) hasRun(s *store.Snapshot, name, image string) bool {
	v, _ := s.Services.Named(name)
	for t := range s.TasksOf(v.GetId()) {
		finished := name != jobName || t.GetStatus().GetState() == api.TaskState_COMPLETE
		if _, started := w.started[t.Id]; started && finished && t.GetSpec().GetContainer().GetImage() == image {
			return true
		}
	}
	return false
}

// checkOutcome checks a deploy at the moment when it ends.
func (w *world) checkOutcome(s *store.Snapshot, d *skep.StackDeploy) {
	succeeded := d.Outcome == skep.StackDeploy_SUCCEEDED
	if d.Outcome == skep.StackDeploy_PENDING {
		w.Fatalf("%s has ended without an outcome", d.Id)
	}
	for _, r := range revision.List(s, stackName) {
		if r.RecordId == d.Id && r.Number == d.Revision && (r.Outcome == skep.StackRevision_SUCCEEDED) != succeeded {
			w.Fatalf("%s is %s, but its revision is %s", d.Id, d.Outcome, r.Outcome)
		}
	}
	if !succeeded {
		return
	}
	present := w.present(s)
	for name, want := range w.submitted[d.Id] {
		if present[name] != want {
			w.Fatalf("%s has succeeded, but %s is %v and not %v", d.Id, name, present[name], want)
		}
	}
	for _, deployed := range d.Services {
		name, image := deployed.Name, present[deployed.Name].image
		harmless := name == workerName && kindOf(image) == erringImage // no site needs the worker
		broken := !works(image) && !harmless
		if deployed.Id != "" && (broken || !w.hasRun(s, name, image)) {
			w.Fatalf("%s has succeeded, but %s does not run %v", d.Id, name, present[name])
		}
		for t := range s.TasksOf(deployed.Id) {
			serves := t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.DesiredState)
			if deployed.Id != "" && serves && t.GetSpec().GetContainer().GetImage() != present[deployed.Name].image {
				w.Fatalf("%s has succeeded, but task %s of %s has an old image", d.Id, t.Id, deployed.Name)
			}
		}
	}
}

// checkRun checks that the job does not repeat its last successful run.
func (w *world) checkRun(t *api.Task, reached api.TaskState) {
	if t.GetJobIteration() == nil {
		return
	}
	spec := service{image: t.GetSpec().GetContainer().GetImage(), label: t.GetServiceAnnotations().GetLabels()["release"]}
	switch {
	case reached == api.TaskState_STARTING && spec == w.lastRun && t.ServiceId == w.jobID:
		w.Fatalf("the job runs %v again", spec)
	case reached == api.TaskState_COMPLETE:
		w.lastRun, w.jobID = spec, t.ServiceId
	}
}
