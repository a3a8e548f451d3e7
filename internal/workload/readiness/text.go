package readiness

import (
	"fmt"
	"net/http"
	"strings"

	"skep/api"
	"skep/internal/health/site"
	"skep/internal/state"
	"skep/model"
)

// These texts name no host and no path, which may be confidential.

// seen describes the reading, or is "" if it says nothing about what is awaited.
func (r reading) seen(awaited state.Awaited) string {
	switch {
	case awaited == state.ForCheck, r.sockets == nil:
		return ""
	case awaited != state.ForAnswer && len(site.Listening(r.sockets)) == 0:
		return "it listens on no port"
	case awaited != state.ForAnswer:
		return "it listens only on " + strings.Join(site.Listening(r.sockets), ", ")
	case r.answer.kind == answerPending:
		return ""
	case r.answer.status == 0:
		return "it gives no answer"
	}
	return fmt.Sprintf("it answers %d %s", r.answer.status, http.StatusText(r.answer.status))
}

func (c candidate) waitingFor(w state.Wait) string {
	text := map[state.Awaited]string{
		state.ForCheck:   "waiting for its health check",
		state.ForPort:    state.AwaitingPort + c.ports(),
		state.ForAnyPort: state.AwaitingPort + "any port",
		state.ForAnswer:  "waiting for a good answer to its site's request",
	}[w.For]
	if w.Seen != "" {
		text += "; " + w.Seen
	}
	return text
}

// message returns the status message of a task that is STARTING.
func (c candidate) message(w state.Wait) string {
	text := c.waitingFor(w)
	switch {
	case w.Refused:
		return text + "; its time is up, and it is being stopped"
	case w.Deadline.IsZero() && c.serviceAtWork() != "":
		return text + "; " + c.serviceAtWork() + " is at work on its data"
	case w.For == state.ForCheck && !c.hasCheck():
		return "starting" // its image may have no check
	case w.For == state.ForAnswer && w.Seen != "" && c.pendingChange() != "":
		return text + "; " + c.pendingChange() + " is not ready yet"
	case c.overlaps() && w.FirstError.IsZero() && (w.Seen != "" || w.For == state.ForCheck):
		return text + "; the order is start-first"
	}
	return text
}

func (c candidate) overlaps() bool { return c.predecessor().GetServiceId() == c.task.GetServiceId() }

// failure explains why a task is late or refused, and what to do.
func (c candidate) failure(w state.Wait, r reading) string {
	const turnOff = "to turn this check off, set the label " + state.SiteCheckLabel + "=off"
	limit, _ := c.limit(w.For)
	var order string
	if c.overlaps() {
		order = "; the order is start-first, so if it needs a lock that the old task holds, set deploy.update_config.order to stop-first"
	}
	overdue := fmt.Sprintf("was not ready after %s of %s%s", limit, c.waitingFor(w), order)
	const moreTime = "allow more time with healthcheck.start_period"
	switch {
	case w.For == state.ForCheck:
		return fmt.Sprintf("task: unhealthy container, which did not pass within %s%s", limit, order) // see state.Unhealthy
	case w.For == state.ForPort && len(r.sockets.GetListening()) > 0:
		return overdue + "; correct the address or the port, or " + moreTime
	case w.For == state.ForPort:
		return overdue + "; if it is only slow, " + moreTime + "; unless the update is undone, it resumes once the task listens"
	case r.answer.kind != answerError:
		return overdue + "; " + turnOff
	}
	visitors := "Traefik was not told of this task"
	newVersionServes := c.anySibling(func(t *api.Task) bool {
		return !model.RanAt(t).IsZero() && model.SameTask(t.GetSpec(), c.task.GetSpec())
	})
	if c.server.OnlyThroughTaskList(c.s) && !newVersionServes {
		visitors = "no visitor was sent to it"
	}
	return fmt.Sprintf("%s to its site's request, unlike the old version; %s; if it needs a migration first, run that as a service "+
		"that this one depends on with service_completed_successfully; %s", w.Seen, visitors, turnOff)
}
