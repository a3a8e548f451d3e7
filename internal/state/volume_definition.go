package state

import (
	"crypto/sha256"
	"fmt"

	"skep/api"
	"skep/api/skep"
)

// VolumeDefinitionResource returns the resource that stores d, whose ID follows from d. It fails if d
// has text that is not UTF-8.
func VolumeDefinitionResource(d *skep.VolumeDefinition) (*api.Resource, error) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", d.GetName(), d.GetDigest()))
	id := fmt.Sprintf("%s.%x", VolumeDefinitionKind, sum[:16])
	return resourceWith(VolumeDefinitionKind, id, id, d)
}

// VolumeDefinitionOf returns the definition that r stores, and false if r is nil or stores none.
func VolumeDefinitionOf(r *api.Resource) (*skep.VolumeDefinition, bool) {
	return payloadOf[*skep.VolumeDefinition](r, VolumeDefinitionKind)
}
