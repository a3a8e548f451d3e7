package converge

import (
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/model"
)

// A Docker Engine reports the same for a task that finished its work and for one that it stopped as unhealthy
// and that exited with status 0: running, then complete, with the same messages and no error. Only what is
// declared about a service can tell them apart.

// Serves reports whether spec looks like that of a server: it has a port, a router label or a health check.
func Serves(spec *api.ServiceSpec) bool {
	return len(spec.GetEndpoint().GetPorts()) > 0 || HasRouterLabel(spec) || HasHealthCheck(spec)
}

// HasHealthCheck cannot see a check that only the image defines.
func HasHealthCheck(spec *api.ServiceSpec) bool {
	test := spec.GetTask().GetContainer().GetHealthcheck().GetTest()
	return ChecksProcess(spec) || len(test) > 0 && test[0] != "NONE"
}

// AwaitsCheck reports whether t has started, and has yet to pass the health check of its spec.
func AwaitsCheck(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_STARTING && !state.KeptStarting(t) && HasHealthCheck(&api.ServiceSpec{Task: t.GetSpec()})
}

// TimedByLeader reports whether the deadline in the [state.Wait] of t replaces the start deadline of an update.
func TimedByLeader(svc *api.Service, t *api.Task) bool {
	defaultCheck := state.LeaderTimesCheck(t) && state.UpdateDeadline(svc.GetSpec()) == 0
	return state.KeptStarting(t) || defaultCheck && t.GetStatus().GetState() == api.TaskState_STARTING
}

// HasRouterLabel reports whether the labels of a service ask Traefik or Caddy for a route.
func HasRouterLabel(spec *api.ServiceSpec) bool {
	labels := spec.GetAnnotations().GetLabels()
	for key := range labels {
		if key == "caddy" || strings.HasPrefix(key, "caddy.") || strings.HasPrefix(key, "caddy_") {
			return true
		}
	}
	return stopdelay.RoutedByTraefik(labels)
}

// Exited says that a converged service which is no job is not running, or is "".
func Exited(spec *api.ServiceSpec, c *skep.ServiceConvergence) string {
	switch {
	case model.Job(spec), c.GetState() != skep.ServiceConvergence_CONVERGED, c.GetCompleted() == 0:
		return ""
	case c.GetRunning() > 0:
		return "some of its tasks exited with status 0 and are not running"
	}
	return "it exited with status 0 and is not running"
}
