package deploy

import (
	"maps"
	"slices"
	"time"

	"skep/api/skep"
)

// The agent of an overloaded node may report an exit long after it has happened. So before a run succeeds, it has the paired
// nodes confirm that its new containers still run.

// confirmationLimit is how long a run waits for a node that does not answer. An agent has at least that long for its report.
const confirmationLimit = time.Minute

// Confirmation is what the nodes say about the tasks that a run has started, and that the store shows as running.
// The zero value confirms them all.
type Confirmation struct {
	// Pending is set while there is no new answer.
	Pending bool
	// Ended names the services with such a task whose container does not run, and Unanswered those whose node has not answered.
	Ended, Unanswered []string
}

// confirming is the wait for the nodes.
type confirming struct {
	since time.Time
	// doubts has the progress text of each service that the latest answer has not confirmed.
	doubts map[string]string
}

// AwaitsConfirmation reports whether the run only waits for a [Confirmation].
func (r *Run) AwaitsConfirmation() bool { return r.confirming != nil }

// confirm reports whether the run may go on to its end. It does not judge an exit, because only the agent's report tells
// a crash from a script that has finished.
func (r *Run) confirm(c Confirmation) bool {
	if r.hasOutcome() { // it claims no success
		return true
	}
	if r.confirming == nil {
		r.confirming = &confirming{since: r.now}
	}
	if c.Pending {
		return false
	}
	r.confirming.doubts = map[string]string{}
	for _, name := range c.Unanswered {
		r.confirming.doubts[name] = "waits up to a minute for its node to confirm that it still runs"
	}
	for _, name := range c.Ended {
		r.confirming.doubts[name] = "has a new container that has exited, and waits for its node to report why"
		r.byName[name].noteUnreportedExit()
	}
	if len(r.confirming.doubts) > 0 && r.now.Sub(r.confirming.since).Abs() < confirmationLimit {
		return false
	}
	if len(c.Ended) > 0 && !r.isUndo() { // an undo has nothing else to try
		r.failIfExpired(c.Ended[0])
		return false
	}
	for _, name := range slices.Sorted(maps.Keys(r.confirming.doubts)) {
		r.record.Warnings = append(r.record.Warnings, "the node of service "+name+" has not confirmed that its new container still runs; "+
			"see 'swarmctl service ps "+name+"'")
	}
	r.confirming = nil
	return true
}

// failIfExpired gives up on a service whose exit is still unreported when the timeout expires.
func (r *Run) failIfExpired(name string) {
	if !r.expired() {
		return
	}
	const summary = "has a new container that has exited"
	r.confirming = nil
	cause := serviceFailure(name, "service "+name+" "+summary+"\nSee 'swarmctl service logs "+name+"'.")
	r.fail(r.byName[name], skep.StackDeploy_FAILED, cause, summary)
}
