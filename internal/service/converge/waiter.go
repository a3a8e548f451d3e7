package converge

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

// Waiter turns successive statuses of a service into progress and an outcome.
type Waiter struct {
	// Kind is "service" or "job", and Goal the verb for what it has to do.
	Name, Kind, Goal string
	// GoesBack is set if the change returns to an earlier version.
	GoesBack bool
	// BehindGate is set while the gate of a deploy keeps visitors from the running task. It may change between steps.
	BehindGate bool
	// UsableAfter, if set, is the part of the stable period for which other services have to wait.
	UsableAfter *time.Duration
	// ProvenAfter is how long tasks must have run to need no stable period.
	ProvenAfter time.Duration

	job, scheduled  bool
	serves          bool
	expectsRollback bool
	stable          time.Duration

	previous  *skep.ServiceConvergence
	changedAt time.Time
}

// Progress is how far a service has come.
type Progress struct {
	Text      string
	Done, All int
	Reached   bool
	// Usable is set once the tasks have stayed up for the UsableAfter of the waiter.
	Usable bool
	// Delayed means that a task is waiting out its stop delay.
	Delayed bool
}

// Failure is why a service will not converge. The first line of Text has the cause, and the rest is advice.
type Failure struct {
	Text string
	// Service is the name of the service, and Summary what follows that name on the first line of Text.
	Service, Summary    string
	Removed, RolledBack bool
}

// NewWaiter returns a waiter for a service. Its new tasks must stay up for stable, unless they have a health
// check. expectsRollback is the result of [ExpectsRollback] at the start of the wait.
func NewWaiter(spec *api.ServiceSpec, expectsRollback bool, stable time.Duration) *Waiter {
	w := &Waiter{
		Name: spec.GetAnnotations().GetName(), Kind: "service", Goal: "converge", serves: Serves(spec),
		job: model.Job(spec), scheduled: state.Scheduled(spec), expectsRollback: expectsRollback, stable: stable,
	}
	if w.job {
		w.Kind, w.Goal = "job", "complete"
	}
	if w.job || ChecksProcess(spec) {
		w.stable = 0
	}
	w.ProvenAfter = 10 * w.stable
	return w
}

// ExpectsRollback reports whether a rollback of svc has begun, so that its completion is no failure.
func ExpectsRollback(svc *api.Service) bool {
	return model.RollingBack(svc) || svc.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_COMPLETED
}

// ChecksProcess reports whether spec runs processes that are reported running only once healthy.
func ChecksProcess(spec *api.ServiceSpec) bool {
	p, err := model.Process(spec.GetTask())
	return err == nil && p.GetHealth() != nil
}

// Unreached says that a task may still run on a node that is down, or is "".
func Unreached(c *skep.ServiceConvergence) string {
	if c.GetUnreachedNode() == "" {
		return ""
	}
	return "a task may still run on node " + c.GetUnreachedNode() + ", which is down; the node stops it when it returns"
}

// Step takes the next status, which is nil if the service no longer exists.
func (w *Waiter) Step(now time.Time, c *skep.ServiceConvergence) (Progress, *Failure) {
	if failure := w.failure(c); failure != nil {
		return Progress{}, failure
	}
	if !proto.Equal(c, w.previous) && !keepsNewTasks(w.previous, c) {
		w.changedAt = now
	}
	w.previous = c
	p, converged := w.counts(c), c.State == skep.ServiceConvergence_CONVERGED
	p.Delayed = c.Withdrawn > 0
	// A program that exits immediately is also reported running for a moment, and the report of its
	// exit may be delayed. Recently started tasks must therefore stay up while we watch.
	recent := c.Running > 0 && now.Sub(c.RunningSince.AsTime()) < w.ProvenAfter
	p.Usable = converged && w.UsableAfter != nil && now.Sub(w.changedAt) >= *w.UsableAfter
	switch {
	case converged && (!recent || now.Sub(w.changedAt) >= w.stable):
		p.Reached = true
	case c.Reason != "":
		p.Text += " (" + c.Reason + ")"
	case c.Wait != nil:
		p.Text += " (" + c.Wait.Text + ")"
	case p.Done == p.All:
		p.Text += ", verifying that tasks are stable"
	}
	p.Text += w.oldVersion(c)
	return p, nil
}

// keepsNewTasks reports whether the same new tasks fill every slot in two statuses. Their stable period then also runs
// during an update's monitor period, and while old tasks exit.
func keepsNewTasks(before, after *skep.ServiceConvergence) bool {
	filled := func(c *skep.ServiceConvergence) bool { return c.GetUpToDate() > 0 && c.GetUpToDate() == c.GetDesired() }
	if !filled(before) || !filled(after) {
		return false
	}
	return before.Desired == after.Desired && proto.Equal(before.RunningSince, after.RunningSince)
}

// oldVersion returns a clause that says what has become of the version that is being replaced, or "".
func (w *Waiter) oldVersion(c *skep.ServiceConvergence) string {
	subject, update := "; the old version ", c.Update.GetState()
	goesBack := w.GoesBack || update == api.UpdateStatus_ROLLBACK_STARTED || update == api.UpdateStatus_ROLLBACK_PAUSED
	if goesBack {
		subject = "; the version that is being rolled back "
	}
	updating := update == api.UpdateStatus_UPDATING || update == api.UpdateStatus_ROLLBACK_STARTED
	switch {
	case w.job:
		return ""
	case c.Running > c.UpToDate && w.BehindGate:
		return subject + "still runs, but visitors wait for a version that works"
	case c.Running > c.UpToDate && w.serves:
		return subject + "keeps serving"
	case c.Running > c.UpToDate:
		return subject + "keeps running"
	case !updating || c.Running+c.Withdrawn+c.Unknown > 0:
		return ""
	case c.Stopping > 0:
		return subject + "is stopping"
	case goesBack:
		return "; the service is down until its earlier version has started"
	}
	return subject + "is not running"
}

func (w *Waiter) failure(c *skep.ServiceConvergence) *Failure {
	switch {
	case c == nil:
		failure := w.newFailure("was removed while waiting", "")
		failure.Removed = true
		return failure
	case c.Update.GetState() == api.UpdateStatus_ROLLBACK_COMPLETED && !w.expectsRollback:
		failure := w.newFailure("was rolled back: "+escape.Line(state.RollbackCause(c.Update)), "See 'swarmctl service ps --all "+w.Name+"'.")
		failure.RolledBack = true
		return failure
	case c.State == skep.ServiceConvergence_FAILED:
		see := fmt.Sprintf("'swarmctl %s ps --all %s'", w.Kind, w.Name)
		if c.FailedTaskId != "" {
			see += " and 'swarmctl task logs " + c.FailedTaskId + "'"
		}
		cause := escape.Line(c.Reason)
		if c.Update.GetState() == api.UpdateStatus_PAUSED {
			cause += w.oldVersion(c)
		}
		return w.newFailure("failed to "+w.Goal+": "+cause, "See "+see+".")
	}
	return nil
}

func (w *Waiter) newFailure(summary, advice string) *Failure {
	text := w.Kind + " " + w.Name + " " + summary
	if advice != "" {
		text += "\n" + advice
	}
	return &Failure{Text: text, Service: w.Name, Summary: summary}
}

func (w *Waiter) counts(c *skep.ServiceConvergence) Progress {
	if w.scheduled {
		return Progress{Text: "scheduled"}
	}
	if w.job {
		p := Progress{Text: fmt.Sprintf("%d/%d completed", c.Completed, c.Desired), Done: int(c.Completed), All: int(c.Desired)}
		if c.Running > 0 {
			p.Text += fmt.Sprintf(", %d running", c.Running)
		}
		return p
	}
	done := c.UpToDate + c.Restarting + c.Completed
	p := Progress{Text: fmt.Sprintf("%d/%d running", c.UpToDate, c.Desired), Done: int(done), All: int(c.Desired)}
	if c.Running > c.UpToDate {
		p.Text = fmt.Sprintf("%d/%d updated", c.UpToDate, c.Desired)
	}
	if c.Restarting > 0 {
		p.Text += fmt.Sprintf(", %d restarting", c.Restarting)
	}
	if c.Completed > 0 {
		p.Text += fmt.Sprintf(", %d completed", c.Completed)
	}
	return p
}
