package state

import (
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
)

// RegistryLoginID returns the ID and name of the resource that stores the login of a scope.
func RegistryLoginID(scope string) string { return RegistryLoginKind + "." + scope }

// RegistryLoginOf returns the login that r stores, and false if r is nil, of another kind or unreadable.
func RegistryLoginOf(r *api.Resource) (*skep.StoredRegistryLogin, bool) {
	if r.GetKind() != RegistryLoginKind {
		return nil, false
	}
	stored := &skep.StoredRegistryLogin{}
	if r.GetPayload().UnmarshalTo(stored) != nil {
		return nil, false
	}
	return stored, true
}

// RegistryLoginResource returns the resource that stores a login.
func RegistryLoginResource(stored *skep.StoredRegistryLogin) (*api.Resource, error) {
	payload, err := anypb.New(stored)
	if err != nil {
		return nil, err
	}
	id := RegistryLoginID(stored.GetLogin().GetScope())
	return &api.Resource{Id: id, Kind: RegistryLoginKind, Annotations: &api.Annotations{Name: id}, Payload: payload}, nil
}
