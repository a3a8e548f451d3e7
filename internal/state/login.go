package state

import (
	"strings"

	"github.com/distribution/reference"

	"skep/api"
	"skep/api/skep"
)

// RegistryLoginID returns the ID and name of the resource that stores the login of a scope.
func RegistryLoginID(scope string) string { return RegistryLoginKind + "." + scope }

// RegistryLoginOf returns the login that r stores, and false if r is nil, of another kind or unreadable.
func RegistryLoginOf(r *api.Resource) (*skep.StoredRegistryLogin, bool) {
	return payloadOf[*skep.StoredRegistryLogin](r, RegistryLoginKind)
}

// RegistryLoginResource returns the resource that stores a login.
func RegistryLoginResource(stored *skep.StoredRegistryLogin) (*api.Resource, error) {
	id := RegistryLoginID(stored.GetLogin().GetScope())
	return resourceWith(RegistryLoginKind, id, id, stored)
}

// RepositoryOf returns the full name of an image without its tag, or "" if the reference is invalid. The
// scopes of logins and the registry grants of users are stored as prefixes of such names.
func RepositoryOf(image string) string {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return ""
	}
	return strings.ToLower(name.Name())
}
