package dashboard

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/service/logstream"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/store"
)

const (
	// logRetryDelay is the pause after a subscription that has failed.
	logRetryDelay = 3 * time.Second
	// logPatience is how long a silent subscription must last to count as working. It exceeds the time that
	// the leader gives a silent node.
	logPatience = 15 * time.Second
	// maxAbsentNodes is the number of absent nodes that the pane names.
	maxAbsentNodes = 5
)

// logStream sends logs to one browser. It subscribes again whenever that can fill a gap, and the browser drops
// the lines that it already has.
type logStream struct {
	server *Server
	w      http.ResponseWriter
	r      *http.Request
	// failure is why the last subscription has failed, until another one works.
	failure string
}

// serveLogs streams the logs of the service or task that the query names.
func (s *Server) serveLogs(w http.ResponseWriter, r *http.Request) {
	stream := &logStream{server: s, w: w, r: r}
	for again := true; again; {
		m, err := s.authorize(r)
		if err != nil {
			return // the browser reconnects and receives the error
		}
		source, reason := newLogSource(m.Store().Read(), r.URL.Query().Get("service"), r.URL.Query().Get("task"))
		if source == nil {
			_ = send(w, event{End: reason})
			return
		}
		again = stream.subscribe(r.Context(), source)
	}
}

// subscribe sends the lines of one subscription, and reports whether another one has to follow.
func (l *logStream) subscribe(ctx context.Context, source *logSource) (again bool) {
	ctx, cancel := context.WithCancel(ctx)
	var reader sync.WaitGroup
	defer reader.Wait()
	defer cancel()
	batches, ended := make(chan []*api.LogMessage), make(chan error, 1)
	reader.Go(func() { ended <- l.read(ctx, source, batches) })

	var (
		batch    []*api.LogMessage
		absent   []string
		complete bool
		retry    <-chan time.Time
	)
	proven := time.After(logPatience)
	for first := true; ; first = false {
		m, err := l.server.authorize(l.r)
		if err != nil {
			return false
		}
		snapshot, wereAbsent := m.Store().Read(), absent
		absent = source.absentNodes(snapshot)
		hasReturned := func(node string) bool { return !slices.Contains(absent, node) }
		if slices.ContainsFunc(wereAbsent, hasReturned) { // the leader may have stopped waiting for its ended tasks
			return true
		}
		e := event{Replay: first, Lines: source.lines(snapshot, batch), Missing: l.missing(m, absent)}
		if complete && len(absent) == 0 {
			e.End = "End of the logs."
		}
		if send(l.w, e) != nil || e.End != "" {
			return false
		}
		batch = nil
		select {
		case batch = <-batches:
			l.failure = ""
		case <-proven:
			l.failure = ""
		case err := <-ended:
			complete, proven = err == nil, nil
			l.failure = source.failureText(snapshot, err)
			if err != nil {
				retry = time.After(logRetryDelay)
			}
		case <-retry:
			return true
		case <-time.After(refreshInterval):
		case <-ctx.Done():
			return false
		}
	}
}

func (l *logStream) read(ctx context.Context, source *logSource, batches chan<- []*api.LogMessage) error {
	logs := api.NewLogsClient(rights.Conn{ClientConnInterface: l.server.cfg.Conn})
	return logstream.Read(rights.With(ctx, rights.Dashboard()), logs, source.request, func(batch []*api.LogMessage) error {
		select {
		case batches <- batch:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// missing says which lines the pane lacks now, or returns "".
func (l *logStream) missing(m Manager, absent []string) string {
	if !hasLeader(m) {
		return "Lines may be missing, because this manager has no leader. They appear once it has one."
	}
	if len(absent) == 0 {
		return l.failure
	}
	named, more := head(absent, maxAbsentNodes)
	nodes := escape.Line(strings.Join(named, ", "))
	if more > 0 {
		nodes += fmt.Sprintf(" and %d more", more)
	}
	if len(absent) == 1 {
		return "Lines may be missing, because node " + nodes + " is not connected. They appear when it returns."
	}
	return "Lines may be missing, because the nodes " + nodes + " are not connected. They appear when those return."
}

// failureText describes the error that has ended a subscription. It is "" for nil.
func (l *logSource) failureText(s *store.Snapshot, err error) string {
	if err == nil {
		return ""
	}
	text := status.Convert(err).Message()
	if missing, ok := state.IncompleteLogs(text); ok {
		text = missing
	}
	return "The logs could not be read in full: " + escape.Line(redactorOf(s, l.serviceID).message(text))
}
