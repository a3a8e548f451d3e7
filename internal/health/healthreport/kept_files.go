package healthreport

import (
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/project/keptfiles"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
)

// lostFilesMemory is how long health reports that a task has started without the files of the last one.
const lostFilesMemory = 24 * time.Hour

// checkKeptFiles reports each service whose files were not handed over, and each node on which none can be.
func (h *check) checkKeptFiles() {
	if h.Snapshot == nil {
		return
	}
	var affected, gone []*api.Task
	for t := range h.Snapshot.Tasks.All() {
		isRecent := h.Now.Sub(t.GetMeta().GetCreatedAt().AsTime()) < lostFilesMemory
		switch state.KeptFilesOf(t).State {
		case state.FilesLeftBehind:
			if isRecent {
				affected = append(affected, t)
			}
		case state.FilesGone:
			if isRecent {
				gone = append(gone, t)
			}
		case state.FilesUnsupported:
			if model.Wanted(t.GetDesiredState()) {
				affected = append(affected, t)
			}
		default:
		}
	}
	slices.SortFunc(affected, model.ByCreation)
	slices.SortFunc(gone, model.ByCreation)
	for _, t := range slices.Concat(affected, gone) { // a service has one such problem, and files that can be saved matter most
		svc, exists := h.Snapshot.Services.Get(t.GetServiceId())
		if !exists {
			continue
		}
		if f := h.missingFiles(svc, t); h.find(f.kind.ID(f.about.object)) == nil {
			h.report(f)
		}
	}
}

func (h *check) missingFiles(svc *api.Service, t *api.Task) finding {
	files, node := state.KeptFilesOf(t), state.NodeName(h.node(t.GetNodeId()))
	if files.State == state.FilesUnsupported {
		return finding{
			kind: problem.FilesNotKept, about: h.ofNode(t.GetNodeId()),
			what: fmt.Sprintf("containers on node %s lose the files outside their volumes at every restart", node), why: files.Reason,
		}
	}
	f := finding{
		kind: problem.FilesLeftBehind, about: ofService(svc), why: files.Reason,
		what: fmt.Sprintf("task %s has started without the files that it had outside its volumes", describe.TaskName(t)),
	}
	if files.State == state.FilesGone { // nothing can bring them back
		f.why = "its last container was removed, as by a prune, or by a Docker that stops without swarmd-containers.service"
		f.minor = true
		return f
	}
	if sources := keptfiles.Sources(h.Snapshot, t); len(sources) > 0 {
		f.next = fmt.Sprintf("if it needs one of them, copy it with 'docker cp %s:PATH .' on %s; this warning ends after a day",
			model.TaskName(sources[len(sources)-1]), node)
	}
	return f
}
