package state

import (
	"crypto/sha256"
	"fmt"

	"skep/api"
	"skep/api/skep"
)

// ServiceMountsID returns the ID and name of the resource that stores the mounts of the service with a name.
func ServiceMountsID(service string) string {
	return fmt.Sprintf("%s.%.12x", ServiceMountsKind, sha256.Sum256([]byte(service)))
}

// ServiceMountsResource returns the resource that stores m.
func ServiceMountsResource(m *skep.ServiceMounts) (*api.Resource, error) {
	id := ServiceMountsID(m.GetService())
	return resourceWith(ServiceMountsKind, id, id, m)
}

// ServiceMountsOf returns a copy of the payload of r, and false if r is nil, of another kind or unreadable.
func ServiceMountsOf(r *api.Resource) (*skep.ServiceMounts, bool) {
	return payloadOf[*skep.ServiceMounts](r, ServiceMountsKind)
}
