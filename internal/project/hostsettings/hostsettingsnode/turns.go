package hostsettingsnode

import (
	"context"
	"slices"
	"strings"
	"sync"

	"skep/api/skep"
)

// turns orders the requests that could harm each other. The leader sends no such pair, but a request of a former
// leader, or one that has timed out, may still be under way.
type turns struct {
	mu      sync.Mutex
	current []*turn
}

// turn is a request in progress: a step of one task, or a clean-up.
type turn struct {
	taskID  string
	cleanup *skep.HostCleanup
	// busy are the tasks that a clean-up would remove, but whose steps were in progress when it began.
	busy  []string
	ended chan struct{}
}

// take waits until r may begin.
func (ts *turns) take(ctx context.Context, r *skep.NodeHostRequest) (*turn, error) {
	t := &turn{taskID: taskOf(r), cleanup: r.GetCleanup(), ended: make(chan struct{})}
	for {
		earlier := ts.tryToBegin(t)
		if earlier == nil {
			return t, nil
		}
		select {
		case <-earlier.ended:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// tryToBegin returns the turn for which t has to wait, or nil if t has begun.
func (ts *turns) tryToBegin(t *turn) *turn {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if i := slices.IndexFunc(ts.current, t.awaits); i >= 0 {
		return ts.current[i]
	}
	for _, step := range ts.current {
		if t.removes(step) {
			t.busy = append(t.busy, step.taskID)
		}
	}
	ts.current = append(ts.current, t)
	return nil
}

func (ts *turns) end(t *turn) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.current = slices.DeleteFunc(ts.current, func(other *turn) bool { return other == t })
	close(t.ended)
}

// awaits also orders two clean-ups, since neither has a task.
func (t *turn) awaits(earlier *turn) bool { return t.taskID == earlier.taskID || earlier.removes(t) }

// removes reports whether t is a clean-up that does not list the task of a step as live.
func (t *turn) removes(step *turn) bool {
	return t.cleanup != nil && !slices.Contains(t.cleanup.Live, step.taskID)
}

// taskOf returns "" for a clean-up.
func taskOf(r *skep.NodeHostRequest) string {
	if start := r.GetStart(); start != nil {
		return start.Name[strings.LastIndex(start.Name, ".")+1:] // the name of a task's container ends with its ID
	}
	if limit := r.GetLimit(); limit != nil {
		return limit.TaskId
	}
	return r.GetExchange().GetTaskId()
}
