package readiness

import (
	"cmp"
	"fmt"
	"strings"

	"skep/api"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
)

// These texts name no host and no path, which may be confidential.

const listensNowhere = "it listens on no port"

// seen describes a reading that bears on what is awaited.
func (r reading) seen(awaited state.Awaited) string {
	switch {
	case awaited != state.ForAnswer && len(site.Listening(r.sockets)) == 0:
		return listensNowhere
	case awaited != state.ForAnswer:
		return "it listens only on " + strings.Join(site.Listening(r.sockets), ", ")
	}
	return r.answer.Seen()
}

func (c candidate) waitingFor(w state.Wait) string {
	if w.For == state.ForCheck && !c.hasCheck() {
		return "starting" // its image may have no check
	}
	text := map[state.Awaited]string{
		state.ForCheck:   "waiting for its health check",
		state.ForPort:    state.AwaitingPort + c.ports(),
		state.ForAnyPort: state.AwaitingPort + "a port, as it did before the deploy",
		state.ForAnswer:  "waiting for a good answer to its site's request",
	}[w.For]
	repeatsWait := w.For == state.ForAnyPort && w.Seen == listensNowhere
	if w.Failing && !repeatsWait {
		text += "; " + w.Seen
	}
	return text
}

// message returns the status message of a task that is STARTING.
func (c candidate) message(w state.Wait) string {
	text := c.waitingFor(w)
	mayAwaitLock := w.Failing && w.FirstError.IsZero() || w.For == state.ForCheck && c.hasCheck()
	switch {
	case w.Refused:
		return text + "; its time is up, and it is being stopped"
	case w.Pause != "":
		return text + "; " + w.Pause
	case mayAwaitLock && c.overlaps():
		return text + "; the order is start-first"
	}
	return text
}

func (c candidate) overlaps() bool { return c.predecessor().GetServiceId() == c.task.GetServiceId() }

// failure explains why a task is late or refused, and what to do.
func (c candidate) failure(w state.Wait, r reading) string {
	limit := c.limit(w.For).Length
	var order string
	if c.overlaps() {
		order = "; the order is start-first, so if it needs a lock that the old task holds, set deploy.update_config.order to stop-first"
	}
	overdue := fmt.Sprintf("was not ready after %s of %s%s", limit, c.waitingFor(w), order)
	row := c.rowOf(w, r)
	switch {
	case w.For == state.ForCheck:
		return fmt.Sprintf("task: unhealthy container, which did not pass within %s%s", limit, order) // see state.Unhealthy
	case c.drewWrongAddress(w, r):
		return "drew the wrong address: " + w.Seen
	case row == verdict.Loopback, row == verdict.OtherNetwork:
		return "cannot be reached: " + w.Seen + "; " + row.Remedy()
	case row == verdict.OtherPort:
		return "cannot be reached on " + c.ports() + ": " + w.Seen + "; " + row.Remedy()
	case w.For == state.ForPort && len(r.sockets.GetListening()) > 0:
		return overdue + "; " + verdict.OtherPort.Remedy()
	case w.For == state.ForPort:
		return overdue + "; " + verdict.NoPort.Remedy() + "; unless the update is undone, it resumes once the task listens"
	case !row.Fails(), row == verdict.NoAnswer:
		return overdue + "; " + verdict.TurnOff
	}
	visitors := "Traefik was not told of this task"
	newVersionServes := c.anySibling(func(t *api.Task) bool {
		return !model.RanAt(t).IsZero() && model.SameTask(t.GetSpec(), c.task.GetSpec())
	})
	if c.server.OnlyThroughTaskList(c.s) && !newVersionServes {
		visitors = "no visitor was sent to it"
	}
	failure := fmt.Sprintf("%s to its site's request, unlike the old version; %s", w.Seen, visitors)
	return verdict.WithRemedies(failure, cmp.Or(r.answer.Remedy(), "fix the error that its log shows")+"; "+verdict.TurnOff)
}
