package model

import (
	"time"

	"skep/api"
	"skep/internal/state"
)

// DisconnectGraceLabel is the service label that delays the replacement of a task whose node is
// down, such as "5m".
const DisconnectGraceLabel = state.DisconnectGraceLabel

// DisconnectedLabel marks a task that is kept although its node is down. Its value is the time at
// which the orchestrator found the node down, in RFC 3339 format.
const DisconnectedLabel = state.DisconnectedLabel

// ReconnectedLabel replaces DisconnectedLabel when the node returns, and holds the time of that.
const ReconnectedLabel = state.ReconnectedLabel

// DisconnectGrace returns the value of DisconnectGraceLabel, or 0.
func DisconnectGrace(s *api.Service) time.Duration { return state.DisconnectGrace(s.GetSpec()) }

// Disconnected reports whether t is kept in case its node returns. Its status is the last one that
// the node reported, and may be out of date.
func Disconnected(t *api.Task) bool {
	return state.MarkedDisconnected(t) && Wanted(t.GetDesiredState()) && !Terminal(t.GetStatus().GetState())
}

// DisconnectedText describes a task for which Disconnected is true, in task lists.
const DisconnectedText = "its node is down; the task is kept until it is replaced or the node returns"

// checkDisconnectGrace rejects a grace period that could have no effect.
func checkDisconnectGrace(spec *api.ServiceSpec) error {
	if state.DisconnectGrace(spec) > 0 && len(VolumeMounts(spec.GetTask())) > 0 {
		return Errorf(Invalid, "label %s cannot be used with cluster volumes, which are detached as soon as their node is down: remove the label", DisconnectGraceLabel)
	}
	return nil
}
