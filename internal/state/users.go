package state

import (
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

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
func UserOf(r *api.Resource) (*skep.User, bool) {
	u := &skep.User{}
	return u, r.GetKind() == UserKind && r.GetPayload().UnmarshalTo(u) == nil
}

// UserAuthorityResource returns the resource that stores a. Its ID and name are UserAuthorityKind.
func UserAuthorityResource(a *skep.UserAuthority) (*api.Resource, error) {
	return resourceWith(UserAuthorityKind, UserAuthorityKind, UserAuthorityKind, a)
}

// UserAuthorityOf returns the authority that r stores, and false if r is nil or stores none.
func UserAuthorityOf(r *api.Resource) (*skep.UserAuthority, bool) {
	a := &skep.UserAuthority{}
	return a, r.GetKind() == UserAuthorityKind && r.GetPayload().UnmarshalTo(a) == nil
}

// AuditID returns the resource ID of an audit entry. Each of the two kinds is numbered without gaps.
func AuditID(kind string, number int64) string { return kind + "." + strconv.FormatInt(number, 10) }

// AuditNumber returns the number of the audit entry that r stores.
func AuditNumber(r *api.Resource) int64 {
	number, _ := strconv.ParseInt(strings.TrimPrefix(r.GetId(), r.GetKind()+"."), 10, 64)
	return number
}

// AuditResource returns the resource that stores e. All kinds share one namespace, so the name includes
// the time: a resource that took the name in advance would block every write.
func AuditResource(kind string, number int64, e *skep.AuditEntry) (*api.Resource, error) {
	id := AuditID(kind, number)
	return resourceWith(kind, id, id+"."+strconv.FormatInt(e.GetTime().AsTime().UnixNano(), 36), e)
}

// AuditEntryOf returns the entry that r stores, and false if it stores none.
func AuditEntryOf(r *api.Resource) (*skep.AuditEntry, bool) {
	e := &skep.AuditEntry{}
	return e, r.GetPayload().UnmarshalTo(e) == nil
}

func resourceWith(kind, id, name string, content proto.Message) (*api.Resource, error) {
	payload, err := anypb.New(content)
	return &api.Resource{Id: id, Kind: kind, Annotations: &api.Annotations{Name: name}, Payload: payload}, err
}
