package deployserver

import (
	"maps"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// This file decides whether a failed unattended update rejects its image. No later update tries a rejected image.

// evidence is what a failure says against an image.
type evidence int

const (
	// noEvidence is a failure for which nothing was learned of the image, as when its node does not respond.
	noEvidence evidence = iota
	// suspicion is a failure that may have a transient cause, such as the load of the machine. The image is tried once more,
	// and rejected if it fails again.
	suspicion
	proof
)

// blamesImage reports whether d, the deploy of u, has failed because the new image does not work here.
func blamesImage(s *store.Snapshot, u *skep.UnattendedUpdate, d *skep.StackDeploy) bool {
	isUndone := d.Phase == skep.StackDeploy_UNDOING || d.UndoId != ""
	timedOut := d.Outcome == skep.StackDeploy_TIMED_OUT && len(unreachableNodes(s, d.Stack)) == 0
	if !isUndone || d.Outcome != skep.StackDeploy_FAILED && !timedOut {
		return false
	}
	found := evidenceOfSite(d.SiteFailure)
	for _, part := range d.Services {
		ofService := evidenceOfService(s, d, part)
		if u.Images[part.Name] == "" { // it may have failed for reasons of its own
			ofService = min(ofService, suspicion)
		}
		found = max(found, ofService)
	}
	if !u.ImageStarted {
		found = min(found, suspicion)
	}
	return found == proof || found == suspicion && hasFailedBefore(s, u)
}

func evidenceOfSite(failure skep.StackDeploy_SiteFailure) evidence {
	switch failure {
	case skep.StackDeploy_WRONG_ANSWER:
		return proof
	case skep.StackDeploy_NO_ANSWER:
		return suspicion
	default:
		return noEvidence
	}
}

// evidenceOfService examines the task that made a service fail, or else the tasks that d was still waiting for.
func evidenceOfService(s *store.Snapshot, d *skep.StackDeploy, part *skep.DeployedService) (found evidence) {
	v, exists := s.Services.Get(part.Id)
	wasAwaited := d.Outcome == skep.StackDeploy_TIMED_OUT && !part.Finished
	if !exists || !part.Failed && !wasAwaited {
		return noEvidence
	}
	if t, isKnown := s.Tasks.Get(part.FailedTaskId); isKnown {
		owner, _ := s.Services.Get(t.ServiceId) // it may be a guest in the network of v
		return evidenceOfTask(owner, t)
	}
	for t := range s.TasksOf(v.Id) {
		isOfDeploy := !t.GetMeta().GetCreatedAt().AsTime().Before(d.StartedAt.AsTime())
		if isOfDeploy && (part.Failed || model.Wanted(t.DesiredState)) {
			found = max(found, evidenceOfTask(v, t))
		}
	}
	return found
}

// evidenceOfTask is an ordered table: the first row that matches decides.
func evidenceOfTask(v *api.Service, t *api.Task) evidence {
	wait, reached := state.WaitOf(t), t.GetStatus().GetState()
	neverAnswered := wait.For == state.ForAnswer && wait.FirstError.IsZero() && wait.First503.IsZero()
	hasEnded := orchestrator.Crashed(v, t)
	switch {
	case wait.Refused && wait.Unchecked():
		return noEvidence
	case wait.Refused && neverAnswered, hasEnded && failedInEngine(t):
		return suspicion
	case hasEnded, wait.EndedByLeader(), wait.Late && reached != api.TaskState_RUNNING:
		return proof
	case wait.Unchecked():
		return noEvidence
	case reached == api.TaskState_STARTING, reached == api.TaskState_RUNNING && model.Job(v.GetSpec()): // it may only be slow
		return suspicion
	}
	return noEvidence
}

// failedInEngine reports whether a task has ended before its program ran.
func failedInEngine(t *api.Task) bool {
	hasRun := !model.RanAt(t).IsZero() || t.GetStatus().GetContainer().GetExitCode() != 0 || state.Unhealthy(t) || state.WaitOf(t).ByLeader()
	return t.GetStatus().GetState() == api.TaskState_REJECTED || t.GetStatus().GetState() == api.TaskState_FAILED && !hasRun
}

// hasFailedBefore reports whether the deploy of an earlier update has failed with the images of u.
func hasFailedBefore(s *store.Snapshot, u *skep.UnattendedUpdate) bool {
	for _, r := range revision.List(s, u.Stack) {
		isEarlierUpdate := r.User == state.UpdateAuthor && r.Number <= u.FormerRevision
		if !isEarlierUpdate || r.Outcome == skep.StackRevision_SUCCEEDED { // after a timeout, it may be unfinished
			continue
		}
		content, err := revision.Content(s, u.Stack, r)
		if err != nil { // it was not kept
			continue
		}
		lacking := maps.Clone(u.Images)
		for _, service := range content.Services {
			if name := service.Spec.Annotations.Name; lacking[name] == imageOf(service.Spec.Task) {
				delete(lacking, name)
			}
		}
		if len(lacking) == 0 {
			return true
		}
	}
	return false
}
