package state

import (
	"skep/api"
	"skep/api/skep"
)

// ReleaseResource returns the resource that stores r.
func ReleaseResource(r *skep.SwarmRelease) (*api.Resource, error) {
	return resourceWith(ReleaseKind, ReleaseKind, ReleaseKind, r)
}

// ReleaseOf returns the release that r stores, and false if r is nil or stores none.
func ReleaseOf(r *api.Resource) (*skep.SwarmRelease, bool) {
	return payloadOf[*skep.SwarmRelease](r, ReleaseKind)
}
