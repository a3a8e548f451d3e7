package state

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
)

// RemovedNodeResource returns the tombstone of a node. It has the node's ID as its ID and name.
func RemovedNodeResource(nodeID string, node *skep.RemovedNode) (*api.Resource, error) {
	return resourceWith(RemovedNodeKind, nodeID, nodeID, node)
}

// RemovedNodeOf returns the content of a tombstone, and false if r is of another kind. A tombstone that is
// unreadable has nil content, and still counts.
func RemovedNodeOf(r *api.Resource) (*skep.RemovedNode, bool) {
	node, _ := payloadOf[*skep.RemovedNode](r, RemovedNodeKind)
	return node, r.GetKind() == RemovedNodeKind
}

// KeyRotationResource returns the resource that records when the network keys were last rotated. Its ID and
// name are NetworkKeysKind.
func KeyRotationResource(at time.Time) (*api.Resource, error) {
	return resourceWith(NetworkKeysKind, NetworkKeysKind, NetworkKeysKind, timestamppb.New(at))
}

// KeyRotationOf returns the time that r records, and false if r is nil or holds no valid one.
func KeyRotationOf(r *api.Resource) (time.Time, bool) {
	at, _ := payloadOf[*timestamppb.Timestamp](r, NetworkKeysKind)
	return at.AsTime(), at.IsValid()
}
