package verdict

import (
	"time"

	"skep/api"
	"skep/internal/state"
)

const (
	// RequestTimeout is how long a site may take to answer. A slow page still works.
	RequestTimeout = 10 * time.Second
	// ErrorLimit is how long a site may fail. It exceeds the time that Traefik needs to notice a change.
	ErrorLimit = 30 * time.Second
	// UnavailableLimit is how long a new 503 counts as starting. After that, it may be a maintenance page.
	UnavailableLimit = time.Minute
	// FirstStartLimit is how long a deploy waits for a site that has never worked and listens nowhere. It may be waiting
	// for a migration that follows the deploy.
	FirstStartLimit = time.Minute
	// CertificateLimit is how long up waits for the certificate of a new host. An HTTP challenge takes seconds.
	CertificateLimit = time.Minute
	// SilenceLimit is how long a check waits for a node that does not reply. It covers a change of the leader.
	SilenceLimit = 15 * time.Second

	// A task is busy if it has used busyCPU, or has read and written busyDisk, within busyWindow. An idle database
	// stays well below both.
	busyWindow = 10 * time.Second
	busyCPU    = 2 * time.Second
	busyDisk   = 2 << 20
	// usualMargin is the factor by which a task's ordinary load may vary.
	usualMargin = 2
)

// StartLimit returns how long a task may take to listen and to answer, and whether the user has written that. The start
// period of a task with a health check belongs to that check.
func StartLimit(service *api.ServiceSpec, task *api.TaskSpec, hasCheck bool) (limit time.Duration, written bool) {
	period := task.GetContainer().GetHealthcheck().GetStartPeriod().AsDuration()
	switch label := state.UpdateDeadline(service); {
	case label > 0:
		return label, true
	case hasCheck, period == 0, period == state.DefaultStartPeriod:
		return state.DefaultStartPeriod, false
	}
	return period, true
}
