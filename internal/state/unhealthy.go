package state

import (
	"cmp"
	"crypto/sha256"
	"regexp"
	"strings"
	"time"

	"skep/api"
)

// Docker's defaults for a health check.
const (
	DefaultCheckInterval = 30 * time.Second
	DefaultCheckTimeout  = 30 * time.Second
	DefaultCheckRetries  = 3
)

// RetryTime returns the least time in which a health check uses up the retries of its spec, up to a year.
func RetryTime(check *api.HealthConfig) time.Duration {
	const year = 365 * 24 * time.Hour
	retries := max(cmp.Or(check.GetRetries(), DefaultCheckRetries), 1)
	interval := min(cmp.Or(check.GetInterval().AsDuration(), DefaultCheckInterval), year/time.Duration(retries))
	return time.Duration(retries) * interval
}

// CheckTestSum identifies the test of a health check without revealing it, because it may hold a password.
func CheckTestSum(test []string) []byte {
	sum := sha256.Sum256([]byte(strings.Join(test, "\x00")))
	return sum[:]
}

// unhealthyError matches how a Docker Engine, and how swarmd's own executors, report a failed health check.
var unhealthyError = regexp.MustCompile(
	`^task: (?:non-zero exit \(-?\d+\): dockerexec: unhealthy container$|unhealthy (?:container|process))`)

// UnhealthyError is the error that the leader stores for a task that its health check ended with status 0.
const UnhealthyError = "task: unhealthy container"

// KilledByCheck is how an error starts if a health check ended the task.
const KilledByCheck = "killed by its health check"

// Unhealthy reports whether a health check is known to have ended t. If the container then exits with status 0, that is
// known only of a paired engine.
func Unhealthy(t *api.Task) bool { return unhealthyError.MatchString(t.GetStatus().GetErr()) }

// ErrorOf returns the error in the status of t for display. It omits the exit status of a task that a health
// check or a lack of memory ended, which only reflects the signal that stopped it.
func ErrorOf(t *api.Task) string {
	if OutOfMemory(t) {
		return outOfMemoryText(t)
	}
	return unhealthyError.ReplaceAllLiteralString(t.GetStatus().GetErr(), KilledByCheck)
}
