package insight

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/service/converge"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

const (
	// maxOutput is the size limit of an output, in bytes.
	maxOutput = 500
	// engineLimit is the size at which a Docker Engine cuts an output off.
	engineLimit = 4096
	// maxRequests limits the requests to nodes for one response.
	maxRequests = 5
	// timeout is short because the user waits for it.
	timeout = 2 * time.Second
)

// Reader asks paired nodes. A node that does not answer leaves a response as it is.
type Reader struct {
	Snapshot *store.Snapshot
	// Ask sends a request to the swarmd of a machine and returns its reply. If it is nil, no node is asked.
	Ask swarmds.Ask
}

// AddToTask completes the explanation of a task.
func (r Reader) AddToTask(ctx context.Context, e *skep.TaskExplanation) {
	t, _ := r.Snapshot.Tasks.Get(e.TaskId)
	if mayFailCheck(t) {
		e.CheckOutput, _ = r.ask(ctx, t)
		if e.CheckOutput != "" || t.GetStatus().GetState() != api.TaskState_STARTING {
			return
		}
	}
	if !model.Terminal(t.GetStatus().GetState()) && len(e.Attempts) > 0 {
		t, _ = r.Snapshot.Tasks.Get(e.Attempts[0].TaskId)
	}
	e.CheckOutput = r.read(ctx, t)
	if e.CheckOutput != "" && !state.Unhealthy(t) && t.GetId() == e.TaskId {
		e.Verdict += " It was " + state.KilledByCheck + "."
	}
}

// AddToService completes the explanation of a service.
func (r Reader) AddToService(ctx context.Context, e *skep.ServiceExplanation) {
	if e.CheckOutput = r.readFailing(ctx, e); e.CheckOutput != "" {
		return
	}
	if c := e.Convergence; c.GetState() != skep.ServiceConvergence_CONVERGED || c.GetRestarts() > 0 {
		t := r.lastExit(e.ServiceId)
		if e.CheckOutput = r.read(ctx, t); e.CheckOutput != "" && !state.Unhealthy(t) {
			e.Verdict += " The last task to exit was " + state.KilledByCheck + "."
		}
	}
}

// readFailing returns the output of a check that fails in one of the newest tasks of a service, or "".
func (r Reader) readFailing(ctx context.Context, e *skep.ServiceExplanation) string {
	tasks := slices.SortedFunc(r.Snapshot.TasksOf(e.ServiceId), model.ByCreation)
	tasks = slices.DeleteFunc(tasks, func(t *api.Task) bool {
		matters := model.Wanted(t.GetDesiredState()) || t.GetId() == e.Convergence.GetFailedTaskId()
		return !matters || !mayFailCheck(t)
	})
	slices.Reverse(tasks)
	outputs := make([]string, min(len(tasks), maxRequests))
	var requests sync.WaitGroup
	for i := range outputs {
		requests.Go(func() { outputs[i], _ = r.ask(ctx, tasks[i]) })
	}
	requests.Wait()
	return cmp.Or(outputs...)
}

// mayFailCheck reports whether t has started and not exited by itself. Of the stopped tasks, only those count that were
// never ready, because a check also fails during a shutdown.
func mayFailCheck(t *api.Task) bool {
	reached := t.GetStatus().GetState()
	return reached == api.TaskState_STARTING || reached == api.TaskState_RUNNING || converge.NeverReady(t)
}

// AddToProblems completes the first few problems of services whose last exit may be due to a health check.
func (r Reader) AddToProblems(ctx context.Context, problems []*skep.Problem) {
	var requests sync.WaitGroup
	defer requests.Wait()
	var asked []string
	for _, p := range problems {
		if p.ServiceId == "" || len(asked) == maxRequests || slices.Contains(asked, p.ServiceId) {
			continue
		}
		if t := r.lastExit(p.ServiceId); suspected(t) {
			asked = append(asked, p.ServiceId)
			requests.Go(func() {
				if p.CheckOutput = r.read(ctx, t); p.CheckOutput != "" && !state.Unhealthy(t) {
					p.Why += "; the last task to exit was " + state.KilledByCheck
				}
			})
		}
	}
}

// lastExit returns the task of a service that was the last to exit by itself, or nil.
func (r Reader) lastExit(serviceID string) (last *api.Task) {
	for t := range r.Snapshot.TasksOf(serviceID) {
		if model.EndedByItself(t) && (last == nil || model.StateChangedAt(t).After(model.StateChangedAt(last))) {
			last = t
		}
	}
	return last
}

// suspected reports whether a health check may have ended t, which may be nil.
func suspected(t *api.Task) bool {
	return state.Unhealthy(t) || t.GetStatus().GetState() == api.TaskState_COMPLETE && !state.RoutineExit(t)
}

// read returns the output of the check that killed t, or "" if none did or that is unknown.
func (r Reader) read(ctx context.Context, t *api.Task) string {
	if !suspected(t) {
		return ""
	}
	if output, killed := r.ask(ctx, t); killed || state.Unhealthy(t) {
		return output
	}
	return ""
}

// ask returns the output of the last check of t if that has failed, and whether the engine has killed t for it.
func (r Reader) ask(ctx context.Context, t *api.Task) (output string, killed bool) {
	n, known := r.Snapshot.Nodes.Get(t.GetNodeId())
	if r.Ask == nil || !known {
		return "", false
	}
	m := pair.MachineOf(r.Snapshot.Nodes.Get, n)
	if !m.Paired() || m.Engine != n {
		return "", false
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request := &skep.ManagerMessage_ReadCheck{ReadCheck: &skep.NodeReadCheck{TaskId: t.GetId()}}
	reply, err := r.Ask(ctx, m, &skep.ManagerMessage{Message: request})
	if err != nil || reply.GetCheck().GetOutput() == "" {
		return "", false
	}
	return oneLine(reply.GetCheck().Output, redact.NewFinder(r.Snapshot).Service(t.GetServiceId())), reply.GetCheck().Killed
}

// oneLine makes an output safe to show. It hides values first, because one that was escaped or cut in two would
// not be recognized. It keeps the end, which usually has the error, unless the engine has cut that off.
func oneLine(output string, confidential redact.Values) string {
	const ellipsis = "…"
	const kept = maxOutput - len(ellipsis)
	cut := len(output) >= engineLimit
	text := confidential.Text(output[:min(len(output), engineLimit)])
	switch text = escape.Line(strings.Join(strings.Fields(escape.WithoutSequences(text)), " ")); {
	case cut:
		return strings.ToValidUTF8(text[:min(len(text), kept)], "") + ellipsis
	case len(text) > maxOutput:
		return ellipsis + strings.ToValidUTF8(text[len(text)-kept:], "")
	}
	return text
}
