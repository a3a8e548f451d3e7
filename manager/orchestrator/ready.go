package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
)

// readiness says whether a task can do its work.
type readiness uint8

const (
	notReady readiness = iota
	// readyInDoubt means that the task is reported running in a container that has no process. It counts as ready, but
	// its start is not recorded, and it replaces another task only after exitReportWait.
	//
	// A Docker Engine stops a container that never becomes healthy. If that exits with status 0, as a server does that
	// handles SIGTERM, the engine reports the task in this way, and a moment later as complete.
	readyInDoubt
	readyConfirmed
)

// exitReportWait is how long a task that is readyInDoubt cannot replace its predecessor. It is limited because a node may fail to
// report the process of a task that does run.
const exitReportWait = 5 * time.Second

// readinessOf decides whether t is ready, for updates, moves, scaling and statuses. A node reports RUNNING only after
// the task has passed its health check, and package readiness holds that report back until a server listens and answers.
func readinessOf(t *api.Task) readiness {
	switch c := t.GetStatus().GetContainer(); {
	case !runs(t):
		return notReady
	case c.GetContainerId() != "" && c.GetPid() == 0:
		return readyInDoubt
	}
	return readyConfirmed
}

func ready(t *api.Task) bool { return readinessOf(t) != notReady }

// inService reports whether t is wanted and ready, and its node n is not lost.
func inService(t *api.Task, n *api.Node) bool { return wanted(t) && ready(t) && !lost(n) }

// serving reports whether t is ready on a node where it may stay.
func (p *planner) serving(t *api.Task) bool { return ready(t) && p.mayStay(p.s, p.nodeOf(t), t) }

// canReplace reports whether the task that t replaces may stop because t is ready.
func (p *planner) canReplace(t *api.Task) bool {
	svc, _ := p.s.Services.Get(t.GetServiceId())
	if keepsPredecessor(t) && p.monitoredBeforeHandover(svc, t) {
		return false
	}
	return p.serving(t) && !p.probationEnd(t).After(p.env.Now)
}

// awaitsConfirmation reports whether package readiness has yet to see t run after its monitor period. An engine that
// stalls reports an exit late.
func awaitsConfirmation(t *api.Task) bool { return runs(t) && !state.WaitOf(t).Deadline.IsZero() }

// awaitsProxy reports whether a proxy has yet to show that it has switched to t. The old task then still has visitors.
func awaitsProxy(t *api.Task) bool { return runs(t) && site.SwitchCheck(t).State == state.RouteAwaited }

// keepsPredecessor reports whether the end of its monitor period is not enough for t to replace its predecessor.
func keepsPredecessor(t *api.Task) bool { return awaitsConfirmation(t) || awaitsProxy(t) }

// probationEnd returns until when the ready task t may exit too soon to replace its predecessor, or the zero time.
func (p *planner) probationEnd(t *api.Task) time.Time {
	var probation time.Duration
	switch svc, _ := p.s.Services.Get(t.GetServiceId()); {
	case readinessOf(t) == readyInDoubt:
		probation = exitReportWait
	case p.monitoredBeforeHandover(svc, t):
		probation = model.UpdateRules(svc).GetMonitor().AsDuration()
	default:
		return time.Time{}
	}
	return p.past(model.StateChangedAt(t)).Add(probation)
}

// monitoredBeforeHandover reports whether the predecessor of t stays for the monitor period of the update. Servers such
// as gunicorn listen before they load their code, and exit if that fails. An order from the user keeps Docker's meaning,
// unless the predecessor gets no visitors meanwhile.
func (p *planner) monitoredBeforeHandover(svc *api.Service, t *api.Task) bool {
	if !model.Updating(svc) || !wanted(t) || !p.serving(t) {
		return false
	}
	return state.DefaultOrderOf(svc.GetSpec()) == state.OrderAutomatic || site.SwitchesOnce(p.s, svc)
}
