package deployserver

import (
	"context"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/sites/verdict"
)

// logWatch reads the log of a service that delays a deploy. A new leader begins again.
type logWatch struct {
	// taskID is the task that was starting when the watch began, or "".
	taskID string
	since  time.Time
	// delay is the time from since to the next reading. It doubles, because a site may log every visitor.
	delay time.Duration
	// reading gets the result of the reading in progress, if there is one. That reading owns shown.
	reading chan string
	shown   map[string]bool
	latest  string
}

// readLogs starts the log reads that are due, and adds the latest lines to the progress of a deploy. It applies only to
// deploys that 'swarmctl up' has started.
func (l *Leader) readLogs(ctx context.Context, r *run, progress *skep.StackDeploy) {
	if !r.record.Options.GetUp() {
		return
	}
	now, troubled := l.planner.Now(), r.Troubled()
	for _, service := range progress.Services {
		w, starting := r.logs[service.Name], service.Wait.GetTaskId()
		isBlocking := slices.Contains(troubled, service.Name)
		if isBlocking && (w == nil || starting != "" && starting != w.taskID) {
			w = &logWatch{taskID: starting, since: now, delay: verdict.LogDelay, shown: map[string]bool{}}
			r.logs[service.Name] = w
		}
		if w == nil {
			continue
		}
		if len(w.reading) > 0 {
			w.latest, w.reading = <-w.reading, nil
		}
		service.Log = w.latest
		if waited := now.Sub(w.since).Abs(); isBlocking && w.reading == nil && waited >= w.delay {
			reading, serviceID := make(chan string, 1), service.Id
			w.reading, w.delay = reading, 2*waited
			l.checks.Go(func() { reading <- l.newLogLines(ctx, serviceID, w.shown) })
		}
	}
}

// newLogLines quotes the lines of the newest task of a service that are not in shown.
func (l *Leader) newLogLines(ctx context.Context, serviceID string, shown map[string]bool) string {
	ctx, cancel := context.WithTimeout(ctx, logsBudget)
	defer cancel()
	s := l.planner.Store.Read()
	t := converge.NewestStarted(slices.Collect(s.TasksOf(serviceID)))
	if t == nil {
		return ""
	}
	output, _ := converge.OutputBeforeStop(t, l.cfg.Tasks(ctx)) // the next reading tries again
	return converge.Quote(t, output, shown)
}
