package explain

import (
	"fmt"
	"regexp"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// missingSource matches the error of an engine that lacks the source of a bind mount.
var missingSource = regexp.MustCompile(`bind source path does not exist: (/.*)$`)

// explainMissingPath says how to create the path for whose lack a node has rejected t, or the attempt before it.
func explainMissingPath(s *store.Snapshot, t *api.Task, e *skep.TaskExplanation) {
	svc, _ := s.Services.Get(t.GetServiceId())
	rejected := t
	if isStarting(t) && len(e.Attempts) > 0 {
		rejected, _ = s.Tasks.Get(e.Attempts[0].TaskId)
	}
	match := missingSource.FindStringSubmatch(rejected.GetStatus().GetErr())
	node, exists := s.Nodes.Get(rejected.GetNodeId())
	if match == nil || !exists || !model.SameTask(rejected.GetSpec(), svc.GetSpec().GetTask()) {
		return
	}
	if e.Cause == skep.TaskExplanation_NODE_DOWN || e.Cause == skep.TaskExplanation_LOCAL_DATA {
		return // that comes first
	}
	e.Next = fmt.Sprintf("if the path is right and its disk is mounted, run 'mkdir -p %s' as root on %s; if it is a file, put it there",
		escape.Argument(match[1]), state.NodeName(node))
}

// isStarting reports whether t has yet to get past the creation of its container.
func isStarting(t *api.Task) bool { return t.GetStatus().GetState() < api.TaskState_READY }
