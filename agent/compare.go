package agent

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

// sameStatus compares two statuses, ignoring AppliedAt and AppliedBy, which the managers set.
func sameStatus(current, stored *api.TaskStatus) bool {
	return current.GetState() == stored.GetState() && current.GetMessage() == stored.GetMessage() && current.GetErr() == stored.GetErr() &&
		current.GetTimestamp().GetSeconds() == stored.GetTimestamp().GetSeconds() && current.GetTimestamp().GetNanos() == stored.GetTimestamp().GetNanos() &&
		proto.Equal(current.GetContainer(), stored.GetContainer()) && proto.Equal(current.GetPortStatus(), stored.GetPortStatus())
}

// sameVersion reports whether a and b come from the same store write.
func sameVersion(a, b *api.Meta) bool {
	return a.GetVersion().GetIndex() != 0 && a.GetVersion().GetIndex() == b.GetVersion().GetIndex() &&
		a.GetUpdatedAt().GetSeconds() == b.GetUpdatedAt().GetSeconds() && a.GetUpdatedAt().GetNanos() == b.GetUpdatedAt().GetNanos()
}

// sameTask compares two tasks, ignoring Status and Meta.
func sameTask(a, b *api.Task) bool {
	a, b = model.Shallow(a), model.Shallow(b)
	a.Status, a.Meta = nil, nil
	b.Status, b.Meta = nil, nil
	return proto.Equal(a, b)
}

func sameKeys(a, b []*api.EncryptionKey) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if !proto.Equal(a[i], b[i]) {
			return false
		}
	}
	return true
}
