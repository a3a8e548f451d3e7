package state

import (
	"skep/api"
	"skep/api/skep"
)

// ReceiverID returns the ID and name of the resource that stores a receiver of notifications.
func ReceiverID(name string) string { return ReceiverKind + "." + name }

// ReceiverResource returns the resource that stores a receiver.
func ReceiverResource(stored *skep.StoredReceiver) (*api.Resource, error) {
	id := ReceiverID(stored.GetReceiver().GetName())
	return resourceWith(ReceiverKind, id, id, stored)
}

// ReceiverOf returns a copy of the receiver in r, and false if r is nil, of another kind or unreadable.
func ReceiverOf(r *api.Resource) (*skep.StoredReceiver, bool) {
	return payloadOf[*skep.StoredReceiver](r, ReceiverKind)
}
