package state

import (
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
)

// AuditID returns the resource ID of an audit entry. Each kind is numbered without gaps.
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
