package state

import (
	"skep/api"
	"skep/api/skep"
)

// UserResourceName returns the name of the resource that stores a user. Its ID is the user's.
func UserResourceName(user string) string { return UserKind + "." + user }

// UserResource returns the resource that stores u.
func UserResource(u *skep.User) (*api.Resource, error) {
	return resourceWith(UserKind, u.GetId(), UserResourceName(u.GetName()), u)
}

// UserOf returns the user that r stores, and false if r is nil or stores none.
func UserOf(r *api.Resource) (*skep.User, bool) { return payloadOf[*skep.User](r, UserKind) }

// UserAuthorityResource returns the resource that stores a. Its ID and name are UserAuthorityKind.
func UserAuthorityResource(a *skep.UserAuthority) (*api.Resource, error) {
	return resourceWith(UserAuthorityKind, UserAuthorityKind, UserAuthorityKind, a)
}

// UserAuthorityOf returns the authority that r stores, and false if r is nil or stores none.
func UserAuthorityOf(r *api.Resource) (*skep.UserAuthority, bool) {
	return payloadOf[*skep.UserAuthority](r, UserAuthorityKind)
}
