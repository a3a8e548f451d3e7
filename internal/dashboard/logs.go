package dashboard

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"skep/api"
	"skep/internal/access"
	"skep/internal/observe/describe"
	"skep/internal/observe/logstream"
	"skep/internal/text/escape"
	"skep/model"
	"skep/store"
)

const (
	// maxLogTasks is the number of tasks beyond which a service's logs are only shown per task.
	maxLogTasks = 250
	// backlogLines is the number of earlier lines to request, divided among the tasks.
	backlogLines = 500
)

var colourSequence = regexp.MustCompile("\x1b\\[[0-9;]*m")

type logLine struct {
	// Time is in Unix microseconds.
	Time   int64  `json:"time"`
	Task   string `json:"task"`
	Text   string `json:"text"`
	Stderr bool   `json:"stderr,omitempty"`
}

// logSource is a log subscription for the tasks of one service.
type logSource struct {
	serviceID string
	request   *api.SubscribeLogsRequest
	// redactor hides the values of the tasks in covered.
	redactor redactor
	covered  map[string]bool
	// clipped holds the outputs that are in the middle of a long line, which arrives in parts.
	clipped map[output]bool
}

type output struct {
	taskID string
	stream api.LogStream
}

// newLogSource selects the logs of a task or, if taskID is empty, of a service. Without a source, it
// returns the reason.
func newLogSource(s *store.Snapshot, serviceID, taskID string) (source *logSource, reason string) {
	selector, tasks := &api.LogSelector{TaskIds: []string{taskID}}, 1
	if taskID != "" {
		t, _ := s.Tasks.Get(taskID)
		if serviceID = t.GetServiceId(); usesRemovedSecret(s, t) {
			return nil, "The logs are not shown: they could contain a secret that was removed. Use 'swarmctl task logs'."
		}
	} else {
		selector, tasks = &api.LogSelector{ServiceIds: []string{serviceID}}, 0
		for range s.TasksOf(serviceID) {
			tasks++
		}
	}
	if _, ok := s.Services.Get(serviceID); !ok {
		return nil, "There are no logs: the service or task no longer exists."
	}
	if tasks > maxLogTasks {
		return nil, fmt.Sprintf("The service has more than %d tasks. Open a task to see its logs.", maxLogTasks)
	}
	options := &api.LogSubscriptionOptions{Follow: true, Tail: -int64(backlogLines/max(tasks, 1)) - 1}
	return &logSource{serviceID: serviceID, clipped: map[output]bool{}, request: &api.SubscribeLogsRequest{Selector: selector, Options: options}}, ""
}

// usesRemovedSecret reports whether t had a secret whose content is no longer known.
func usesRemovedSecret(s *store.Snapshot, t *api.Task) bool {
	for reference := range model.SecretsOf(t.GetSpec()) {
		if _, exists := s.Secrets.Get(reference.ID); !exists {
			return true
		}
	}
	return false
}

// lines prepares messages for display. It drops those of a task whose environment or secrets were
// deleted, because no redactor could recognize them.
func (l *logSource) lines(s *store.Snapshot, messages []*api.LogMessage) []logLine {
	var lines []logLine
	for _, m := range messages {
		t, ok := s.Tasks.Get(m.GetContext().GetTaskId())
		if !ok || usesRemovedSecret(s, t) || l.continuesLongLine(m) {
			continue
		}
		if !l.covered[t.GetId()] {
			l.redactor, l.covered = redactorOf(s, l.serviceID), map[string]bool{}
			for other := range s.TasksOf(l.serviceID) {
				l.covered[other.GetId()] = true
			}
		}
		text := l.redactor.redact(colourSequence.ReplaceAllString(string(m.GetData()), ""))
		text = strings.ReplaceAll(strings.TrimRight(text, "\r\n"), "\t", "    ")
		lines = append(lines, logLine{
			Time: m.GetTimestamp().AsTime().UnixMicro(), Task: escape.Line(taskLink(s, t).Text + describe.RunSuffix(t)),
			Text: escape.Lines(clip(text, maxLogLineLen)), Stderr: m.GetStream() == api.LogStream_LOG_STREAM_STDERR,
		})
	}
	return lines
}

// continuesLongLine reports whether m is a later part of a clipped line. It could start in the middle
// of a confidential value, where no redactor would recognize it.
func (l *logSource) continuesLongLine(m *api.LogMessage) bool {
	key := output{m.GetContext().GetTaskId(), m.GetStream()}
	continues := l.clipped[key]
	if bytes.HasSuffix(m.GetData(), []byte{'\n'}) {
		delete(l.clipped, key)
	} else if len(m.GetData()) > maxLogLineLen {
		l.clipped[key] = true
	}
	return continues
}

// serveLogs streams the logs of the service or task that the query names.
func (s *Server) serveLogs(w http.ResponseWriter, r *http.Request) {
	m, err := s.authorize(r)
	if err != nil {
		return // the browser reconnects and receives the error
	}
	source, reason := newLogSource(m.Store().Read(), r.URL.Query().Get("service"), r.URL.Query().Get("task"))
	if source == nil {
		_ = send(w, event{End: reason})
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	var reader sync.WaitGroup
	defer reader.Wait()
	defer cancel()
	batches, ended := make(chan []*api.LogMessage), make(chan error, 1)
	reader.Go(func() {
		logs := api.NewLogsClient(access.Conn{ClientConnInterface: s.cfg.Conn})
		ended <- logstream.Read(access.With(ctx, access.Dashboard()), logs, source.request, func(batch []*api.LogMessage) error {
			select {
			case batches <- batch:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	for e := (event{}); send(w, e) == nil && e.End == ""; {
		var batch []*api.LogMessage
		select {
		case batch = <-batches:
		case <-time.After(refreshInterval):
		case err := <-ended:
			if _, retryable := model.RetryAfter(err); retryable || ctx.Err() != nil {
				return
			}
			e.End = "End of the logs."
			if err != nil {
				e.End = escape.Line(redactorOf(m.Store().Read(), source.serviceID).message(status.Convert(err).Message()))
			}
		}
		if m, err = s.authorize(r); err != nil {
			return
		}
		e.Lines = source.lines(m.Store().Read(), batch)
	}
}
