package readiness

import (
	"cmp"

	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/state"
	"skep/model"
)

// The engine of a site's only replica gets raised retries, so that a busy site has time to recover. That must not delay
// the failure of a broken version. While such a task is on trial, the leader applies the retries that the engine would
// have had.

// isSiteWithRaisedRetries is false for the owner of a network, whose retries are raised for its guests' sake.
func (c candidate) isSiteWithRaisedRetries() bool {
	return state.CheckRetries(c.task) > 0 && converge.HasRouterLabel(c.service.GetSpec()) && !c.ownsNetwork()
}

// onTrial reports whether the task of such a site has yet to pass its health check, or is a new version that its deploy
// or update has yet to accept.
func (c candidate) onTrial() bool {
	if !c.isSiteWithRaisedRetries() {
		return false
	}
	if state.WaitOf(c.task).For == state.ForCheck {
		return true
	}
	if !model.SameTask(c.task.GetSpec(), c.service.GetSpec().GetTask()) {
		return false // the previous version
	}
	created := c.task.GetMeta().GetCreatedAt().AsTime()
	if model.Updating(c.service) && !created.Before(c.service.GetUpdateStatus().GetStartedAt().AsTime()) {
		return true
	}
	d := c.deploy()
	bringsVersion := c.partOf(d).GetChanged() && d.Operation == skep.StackDeploy_DEPLOY && d.Undoes == ""
	return bringsVersion && !created.Before(d.StartedAt.AsTime())
}

// failsTrial reports whether a task on trial has used up the retries of its files, or else of its image.
func (c candidate) failsTrial(r reading) bool {
	written := uint32(max(c.task.GetSpec().GetContainer().GetHealthcheck().GetRetries(), 0))
	retries := cmp.Or(written, r.sockets.GetImageCheckRetries(), state.DefaultCheckRetries)
	return r.sockets.GetFailedChecks() >= retries && c.onTrial()
}
