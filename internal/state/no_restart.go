package state

import "skep/api"

// NoRestart reports whether a service stays down once its program has exited, with any status. Unlike the restart
// condition none, that still replaces a task which a reboot, a drain or a move has ended. The label only narrows the
// condition on-failure, which is what a leader applies that does not know it.
func NoRestart(spec *api.ServiceSpec) bool {
	onFailure := spec.GetTask().GetRestart().GetCondition() == api.RestartPolicy_ON_FAILURE
	return onFailure && serviceLabel(spec, NoRestartLabel) == "true"
}
