package backupserver

import (
	"strings"

	"skep/api/skep"
)

// Releases up to 0.13.0 report and store these facts only as text. The words are theirs, and must not follow a change
// of today's messages.
const (
	uncodedSlowRead   = "it could not be read within a pause of"
	uncodedSlowUpload = "its changes could not be uploaded within a pause of"
	uncodedStopped    = "it was stopped"
)

// pauseExpired reports whether a node has failed to save some data because the pause has reached its limit.
func pauseExpired(result *skep.DataBackup) bool {
	if result.PauseLimitReached {
		return true
	}
	return strings.HasPrefix(result.Error, uncodedSlowRead) || strings.HasPrefix(result.Error, uncodedSlowUpload)
}

// wasStopped reports whether 'backup stop' has ended a run.
func wasStopped(run *skep.JobRun) bool { return run.Stopped || run.Error == uncodedStopped }
