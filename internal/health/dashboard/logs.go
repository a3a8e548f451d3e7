package dashboard

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/service/describe"
	"skep/internal/service/logstream"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

const (
	// maxLogTasks is the number of tasks beyond which a service's logs are only shown per task.
	maxLogTasks = 250
	// backlogLines is the number of earlier lines to request, divided among the tasks.
	backlogLines = 500
)

type logLine struct {
	// Time is in Unix microseconds.
	Time   int64  `json:"time"`
	Task   string `json:"task"`
	Text   string `json:"text"`
	Stderr bool   `json:"stderr,omitempty"`
	// TaskID lets the browser recognize a line that a replay repeats. It is empty for a notice.
	TaskID string `json:"taskId"`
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
		return nil, "No more lines will arrive: the service or task no longer exists."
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
		text := l.redactor.redact(escape.WithoutSequences(string(m.GetData())))
		text = strings.ReplaceAll(strings.TrimRight(text, "\r\n"), "\t", "    ")
		line := logLine{
			Time: m.GetTimestamp().AsTime().UnixMicro(), Task: escape.Line(taskLink(s, t).Text + describe.RunSuffix(t)),
			Text: escape.Lines(clip(text, maxLogLineLen)), Stderr: m.GetStream() == api.LogStream_LOG_STREAM_STDERR,
		}
		if !logstream.IsNotice(m) {
			line.TaskID = t.GetId()
		}
		lines = append(lines, line)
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

// absentNodes returns the names of the nodes that hold some of the logs, and are down or disconnected.
func (l *logSource) absentNodes(s *store.Snapshot) []string {
	var names []string
	selected := l.request.GetSelector().GetTaskIds()
	for t := range s.TasksOf(l.serviceID) {
		if len(selected) > 0 && !slices.Contains(selected, t.GetId()) {
			continue
		}
		reached := t.GetStatus().GetState()
		hasLog := reached >= api.TaskState_STARTING && reached != api.TaskState_REJECTED
		n, exists := s.Nodes.Get(t.GetNodeId())
		if hasLog && exists && n.GetStatus().GetState() != api.NodeStatus_READY {
			names = append(names, nodeName(n))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
