package orchestrator

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/model"
)

// noteMove reports whether a slot has a running task that has yet to move, and records what hinders
// its replacement.
func (c *convergence) noteMove(slot reading) bool {
	c.starting = c.starting || slices.ContainsFunc(slot.live, func(t *api.Task) bool { return !ready(t) })
	old := slot.running
	if slot.leaves == stays || slot.cutOff || !outlastsDrain(old) {
		return false
	}
	c.leaving = cmp.Or(c.leaving, old)
	switch last := slot.tasks[len(slot.tasks)-1]; {
	case last == old:
	case last == slot.replacement && last.GetStatus().GetErr() != "", endingOf(c.svc, last).attempt && draining(old):
		c.blocked = cmp.Or(c.blocked, last)
	}
	return true
}

// waitsForProxies describes a withdrawn task of svc.
func waitsForProxies(svc *api.Service) string {
	if _, given := state.StopDelay(svc.GetSpec()); !given {
		return "it keeps serving until Traefik has dropped it"
	}
	return "it keeps serving for " + stopdelay.Of(svc).String() + ", until proxies have dropped it"
}

// concludeMove sets the status of a service that has a task to move and no other problem.
func (c *convergence) concludeMove() {
	t, minimum := c.leaving, model.MinAvailable(c.svc, c.Desired)
	c.State, c.Reason = skep.ServiceConvergence_PROGRESSING, slotName(c.svc, t)+": moving off node "+state.NodeName(c.nodeOf(t))
	// Whether a volume forces stop-first is unknown here. If it does not, a replacement is starting.
	stopsFirst := !prefersStartFirst(c.svc, t) || hasStaticAddress(t) || len(t.GetVolumes()) > 0
	if stopsFirst && !c.starting && c.Running <= minimum {
		c.State, c.Reason = skep.ServiceConvergence_STALLED, c.Reason+", but "+belowMinimum(c.Running, minimum)
	}
}
