package state

import "skep/api"

// OneOffLabel marks a job that "service run" created. It holds the name of the service that was copied.
const OneOffLabel = "skep.one-off"

// IsOneOff reports whether a service is such a job.
func IsOneOff(spec *api.ServiceSpec) bool {
	_, marked := spec.GetAnnotations().GetLabels()[OneOffLabel]
	return marked && spec.GetReplicatedJob() != nil
}
