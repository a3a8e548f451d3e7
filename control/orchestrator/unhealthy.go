package orchestrator

import (
	"time"

	"skep/api"
	"skep/model"
)

// A Docker Engine stops a container that never becomes healthy. If that exits with status 0, as a server does that
// handles SIGTERM, the engine reports the task as running, without a process, and a moment later as complete.

// exitReportWait is how long a task that is reported running without a process cannot take over. It is limited because
// a node may fail to report the process of a task that does run.
const exitReportWait = 5 * time.Second

// lacksProcess reports whether t is reported running in a container that has no process.
func lacksProcess(t *api.Task) bool {
	c := t.GetStatus().GetContainer()
	return runs(t) && c.GetContainerId() != "" && c.GetPid() == 0
}

// exitExpected reports whether the exit of t is likely to be reported soon, and until when.
func (p *planner) exitExpected(t *api.Task) (until time.Time, expected bool) {
	if !lacksProcess(t) {
		return time.Time{}, false
	}
	until = p.past(model.StateChangedAt(t)).Add(exitReportWait)
	return until, until.After(p.env.Now)
}

// canTakeOver reports whether the task that t replaces may stop because t runs.
func (p *planner) canTakeOver(t *api.Task) bool {
	_, exiting := p.exitExpected(t)
	return p.serving(t) && !exiting
}
