package state

import (
	"crypto/sha256"
	"fmt"

	"skep/api"
	"skep/api/skep"
)

// HostName returns the host name that the scheduler has given t, or "" if its spec or its engine decides.
func HostName(t *api.Task) string { return label(t, HostNameLabel) }

// SetHostName records the name that [HostName] reads.
func SetHostName(t *api.Task, name string) { setLabel(t, HostNameLabel, name) }

// HostNameID returns the ID and name of the resource that stores the host name of a replica, such as "shop_db.1".
func HostNameID(replica string) string {
	return fmt.Sprintf("%s.%.12x", HostNameKind, sha256.Sum256([]byte(replica)))
}

// HostNameResource returns the resource that stores n.
func HostNameResource(n *skep.ReplicaName) (*api.Resource, error) {
	id := HostNameID(n.GetReplica())
	return resourceWith(HostNameKind, id, id, n)
}

// HostNameOf returns a copy of the payload of r, and false if r is nil, of another kind or unreadable.
func HostNameOf(r *api.Resource) (*skep.ReplicaName, bool) {
	return payloadOf[*skep.ReplicaName](r, HostNameKind)
}
