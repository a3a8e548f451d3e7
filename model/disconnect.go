package model

import (
	"time"

	"skep/api"
	"skep/internal/state"
)

// DisconnectGrace returns the value of state.DisconnectGraceLabel, or 0.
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
		return Errorf(Invalid, "label %s cannot be used with cluster volumes, which are detached as soon as their node is down: remove the label", state.DisconnectGraceLabel)
	}
	return nil
}
