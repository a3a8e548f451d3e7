package state

import (
	"crypto/sha256"
	"fmt"

	"skep/api"
	"skep/api/skep"
)

// RestoredImageID returns the ID of the resource for the service with a name.
func RestoredImageID(service string) string {
	return fmt.Sprintf("%s.%.12x", RestoredImageKind, sha256.Sum256([]byte(service)))
}

// RestoredImageResource returns the resource that stores i.
func RestoredImageResource(i *skep.RestoredImage) (*api.Resource, error) {
	id := RestoredImageID(i.GetService())
	return resourceWith(RestoredImageKind, id, id, i)
}

// RestoredImageOf returns a copy of the payload of r, and false if r is nil, of another kind or unreadable.
func RestoredImageOf(r *api.Resource) (*skep.RestoredImage, bool) {
	return payloadOf[*skep.RestoredImage](r, RestoredImageKind)
}
