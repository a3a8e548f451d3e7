package users

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/store"
	"skep/store/collection"
)

// Describe returns the rights and the expiry of u, as in "role=deploy stacks=shop ports=80,443 exec
// expires=2027-01-02T15:04:05Z". It follows the fields of the message, so it includes every kind of grant.
func Describe(u *skep.User) string {
	words := []string{"role=" + rights.RoleName(u.GetRights().GetRole())}
	if stacks := u.GetRights().GetStacks(); len(stacks) > 0 {
		words = append(words, "stacks="+strings.Join(stacks, ","))
	}
	grants := u.GetRights().GetGrants().ProtoReflect()
	fields := grants.Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); grants.Has(field) {
			words = append(words, describeGrant(field, grants.Get(field)))
		}
	}
	return strings.Join(append(words, "expires="+u.GetExpiresAt().AsTime().Format(time.RFC3339)), " ")
}

func describeGrant(field protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch {
	case field.IsList():
		values := make([]string, v.List().Len())
		for i := range values {
			values[i] = v.List().Get(i).String()
		}
		return field.TextName() + "=" + strings.Join(values, ",")
	case field.Kind() == protoreflect.BoolKind:
		return field.TextName()
	}
	return field.TextName() + "=" + v.String()
}

// Admitted describes the users who can connect to a swarm with the state s, sorted by name.
func Admitted(s *store.Snapshot, now time.Time) []string {
	var lines []string
	for _, u := range collection.Users().All(s) {
		if now.Before(u.GetExpiresAt().AsTime()) {
			lines = append(lines, fmt.Sprintf("%s (%s)", u.GetName(), Describe(u)))
		}
	}
	slices.Sort(lines)
	return lines
}
