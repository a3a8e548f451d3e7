package hostsettings

import (
	"net/netip"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file answers what an engine says about a task with host settings.

// StatusToStore returns the status to store when a node reports one, or nil if the report changes nothing.
func StatusToStore(stored *api.Task, reported *api.TaskStatus) *api.TaskStatus {
	if reported.GetState() != api.TaskState_READY || !state.PreparedBySwarmd(stored.GetSpec()) {
		return reported
	}
	if state.AwaitsHostSettings(stored) || stored.GetStatus().GetState() >= api.TaskState_READY {
		return nil // an engine repeats its reports to each new leader
	}
	status := model.Shallow(reported)
	status.State, status.Message = api.TaskState_PREPARING, state.AwaitingHostSettings
	return status
}

// Attachment completes the attachment that a node has requested, if it is for the recreated container of a task that
// is starting there. It reports whether it has. The network then need not be attachable.
func Attachment(s *store.Snapshot, attachment *api.Task) bool {
	requested := attachment.GetSpec().GetNetworks()[0]
	for t := range s.TasksOn(attachment.GetNodeId()) {
		if !isStarting(t) {
			continue
		}
		for _, a := range t.GetNetworks() {
			if a.GetNetwork().GetId() == requested.GetTarget() && slices.Equal(addressesOf(a), requested.GetAddresses()) {
				attachment.Networks = []*api.NetworkAttachment{a}
				attachment.Status.State = api.TaskState_ASSIGNED
				state.SetAttachedFor(attachment, t.GetId())
				return true
			}
		}
	}
	return false
}

// isStarting reports whether the engine of t, which may be nil, is allowed to start its recreated container and has not
// reported that it runs.
func isStarting(t *api.Task) bool {
	recreated := state.HasHostSettings(t.GetSpec()) && !state.BlockedByHostSettings(t)
	return recreated && t.GetStatus().GetState() < api.TaskState_RUNNING && !state.KeptStarting(t)
}

// isSpent reports whether an attachment has served its purpose. If it stayed until its task ends, the engine would remove
// the network once for each of them, and the second removal would fail the next task.
func isSpent(s *store.Snapshot, attachment *api.Task) bool {
	t, _ := s.Tasks.Get(state.AttachedFor(attachment))
	return state.AttachedFor(attachment) != "" && !isStarting(t)
}

// addressesOf returns the addresses of a as an engine requests them: without a prefix length, and IPv4 first.
func addressesOf(a *api.NetworkAttachment) (addresses []string) {
	v4, v6 := addressPair(a)
	return slices.DeleteFunc([]string{v4, v6}, func(address string) bool { return address == "" })
}

func addressPair(a *api.NetworkAttachment) (v4, v6 string) {
	for _, text := range a.GetAddresses() {
		switch prefix, err := netip.ParsePrefix(text); {
		case err != nil:
		case prefix.Addr().Is4():
			v4 = prefix.Addr().String()
		default:
			v6 = prefix.Addr().String()
		}
	}
	return v4, v6
}
