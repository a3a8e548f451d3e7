package command

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/api/skep"
	"skep/cli/output"
)

// checkInterval is the time between two requests for the output of a task's health check.
const checkInterval = 3 * time.Second

// checkWatch fetches the output of failing health checks in the background, so that a silent node delays no progress.
type checkWatch struct {
	conn *Connection
	// requests waits for the requests, which end with their context.
	requests sync.WaitGroup

	mu      sync.Mutex
	askedAt map[string]time.Time // by task ID
	outputs map[string]string
}

func newCheckWatch(conn *Connection) *checkWatch {
	return &checkWatch{conn: conn, askedAt: map[string]time.Time{}, outputs: map[string]string{}}
}

// complete returns s with the outputs that are known.
func (w *checkWatch) complete(ctx context.Context, s output.Step) output.Step {
	s.Check = w.latest(ctx, s.TaskID)
	s.Parts = slices.Clone(s.Parts)
	for i, p := range s.Parts {
		s.Parts[i].Check = w.latest(ctx, p.TaskID)
	}
	return s
}

// latest returns the last output for a task, and starts a request if one is due. A task that starts quickly needs none.
func (w *checkWatch) latest(ctx context.Context, taskID string) string {
	if taskID == "" {
		return ""
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if at, known := w.askedAt[taskID]; !known {
		w.askedAt[taskID] = time.Now()
	} else if insight, err := w.conn.Insight(); err == nil && time.Since(at) >= checkInterval {
		w.askedAt[taskID] = time.Now()
		w.requests.Go(func() { w.ask(ctx, insight, taskID) })
	}
	return w.outputs[taskID]
}

func (w *checkWatch) ask(ctx context.Context, insight skep.InsightClient, taskID string) {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	if e, err := insight.ExplainTask(ctx, &skep.ExplainTaskRequest{TaskId: taskID}); err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.outputs[taskID] = e.CheckOutput
	}
}
