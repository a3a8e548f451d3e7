package model

import (
	"time"

	"skep/api"
)

// DisconnectGraceLabel is the service label that delays the replacement of a task whose node is
// down, such as "5m".
const DisconnectGraceLabel = "skep.disconnect.grace"

// DisconnectedLabel marks a task that is kept although its node is down. Its value is the time at
// which the orchestrator found the node down, in RFC 3339 format.
const DisconnectedLabel = "skep.disconnected"

// ReconnectedLabel replaces DisconnectedLabel when the node returns, and holds the time of that.
const ReconnectedLabel = "skep.reconnected"

// DisconnectGrace returns the value of DisconnectGraceLabel, or 0.
func DisconnectGrace(s *api.Service) time.Duration {
	grace, _ := time.ParseDuration(s.GetSpec().GetAnnotations().GetLabels()[DisconnectGraceLabel]) // 0 if there is none
	return max(grace, 0)
}

// Disconnected reports whether t is kept in case its node returns. Its status is the last one that
// the node reported, and may be out of date.
func Disconnected(t *api.Task) bool {
	return t.GetAnnotations().GetLabels()[DisconnectedLabel] != "" && Wanted(t.GetDesiredState()) && !Terminal(t.GetStatus().GetState())
}

// DisconnectedText describes a task for which Disconnected is true, in task lists.
const DisconnectedText = "its node is down; the task is kept until it is replaced or the node returns"

// checkDisconnectGrace rejects a grace period that could have no effect.
func checkDisconnectGrace(spec *api.ServiceSpec) error {
	if _, given := spec.GetAnnotations().GetLabels()[DisconnectGraceLabel]; given && len(VolumeMounts(spec.GetTask())) > 0 {
		return Errorf(Invalid, "label %s cannot be used with cluster volumes, which are detached as soon as their node is down: remove the label", DisconnectGraceLabel)
	}
	return nil
}
