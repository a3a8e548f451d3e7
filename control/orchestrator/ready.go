package orchestrator

import (
	"time"

	"skep/api"
	"skep/model"
)

// readiness says whether a task can do its work.
type readiness uint8

const (
	notReady readiness = iota
	// readyInDoubt means that the task is reported running in a container that has no process. It counts as ready, but
	// its start is not recorded, and it takes over from another task only after exitReportWait.
	//
	// A Docker Engine stops a container that never becomes healthy. If that exits with status 0, as a server does that
	// handles SIGTERM, the engine reports the task in this way, and a moment later as complete.
	readyInDoubt
	readyConfirmed
)

// exitReportWait is how long a task that is readyInDoubt cannot take over. It is limited because a node may fail to
// report the process of a task that does run.
const exitReportWait = 5 * time.Second

// readinessOf decides whether t is ready, for updates, moves, scaling and statuses. A node reports RUNNING only after
// the task has passed its health check, and package readiness holds that report back until a server listens.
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

// canTakeOver reports whether the task that t replaces may stop because t is ready.
func (p *planner) canTakeOver(t *api.Task) bool {
	_, exiting := p.exitExpected(t)
	return p.serving(t) && !exiting
}

// exitExpected reports whether the exit of t is likely to be reported soon, and until when.
func (p *planner) exitExpected(t *api.Task) (until time.Time, expected bool) {
	if readinessOf(t) != readyInDoubt {
		return time.Time{}, false
	}
	until = p.past(model.StateChangedAt(t)).Add(exitReportWait)
	return until, until.After(p.env.Now)
}
