package state

import "skep/api"

// PreparedBySwarmd reports whether swarmd has to act on a task's container before its start. A task with only [Limits]
// takes the same steps as one with host settings, but its container is updated and not recreated.
func PreparedBySwarmd(spec *api.TaskSpec) bool { return HasHostSettings(spec) || HasLimits(spec) }

// AwaitingHostSettings is the status message of a task with host settings whose engine has created its placeholder. The
// task stays PREPARING until swarmd has recreated that, so READY means for every task that it can start at once.
const AwaitingHostSettings = "waiting for swarmd to apply its host settings"

// AwaitsHostSettings reports whether t has that status.
func AwaitsHostSettings(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_PREPARING && t.GetStatus().GetMessage() == AwaitingHostSettings
}

// BlockedByHostSettings reports whether t has host settings or limits, and its engine must not start it yet.
func BlockedByHostSettings(t *api.Task) bool {
	return PreparedBySwarmd(t.GetSpec()) && label(t, HostAppliedLabel) == ""
}

// BlockedOnHost reports whether such a task lacks something, which the error in its status names.
func BlockedOnHost(t *api.Task) bool {
	return BlockedByHostSettings(t) && t.GetStatus().GetState() <= api.TaskState_READY && t.GetStatus().GetErr() != ""
}

// SetHostApplied lets the engine of t start it.
func SetHostApplied(t *api.Task) { setLabel(t, HostAppliedLabel, "true") }

// NetworkOwner returns the ID of the task whose network t has joined, or "".
func NetworkOwner(t *api.Task) string { return label(t, NetworkOwnerLabel) }

// SetNetworkOwner records the ID that [NetworkOwner] reads.
func SetNetworkOwner(t *api.Task, id string) { setLabel(t, NetworkOwnerLabel, id) }

// AttachedFor returns the ID of the task whose address the attachment t has, or "".
func AttachedFor(t *api.Task) string { return label(t, AttachedForLabel) }

// SetAttachedFor records the ID that [AttachedFor] reads.
func SetAttachedFor(t *api.Task, id string) { setLabel(t, AttachedForLabel, id) }
