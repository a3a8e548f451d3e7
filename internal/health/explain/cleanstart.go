package explain

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/internal/health/status"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

// WithCleanStart adds to the advice for a failing service how to replace its containers, if a task has crashed on files
// that it has inherited. A restart would keep them. advice may be empty.
func WithCleanStart(s *store.Snapshot, svc *api.Service, advice string) string {
	if !crashesOnInheritedFiles(s, svc) {
		return advice
	}
	key := strings.TrimPrefix(store.NameOf(svc), status.StackOf(svc)+"_")
	cleanStart := fmt.Sprintf("a restart keeps the container's files, so if one of them is damaged, "+
		"run 'swarmctl up --force-recreate %s' in the project's folder", key)
	if advice == "" {
		return cleanStart
	}
	return advice + "; " + cleanStart
}

func crashesOnInheritedFiles(s *store.Snapshot, svc *api.Service) bool {
	for t := range s.TasksOf(svc.GetId()) {
		files := state.KeptFilesOf(t).State
		if files != state.FilesReceived && files != state.FilesAwaited {
			continue
		}
		keepsCrashing := model.Wanted(t.GetDesiredState()) && state.Crashes(t) > 1
		hasFailed := t.GetStatus().GetState() == api.TaskState_FAILED
		if keepsCrashing || hasFailed && orchestrator.GivenUp(s, t) {
			return true
		}
	}
	return false
}
