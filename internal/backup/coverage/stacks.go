package coverage

import (
	"maps"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/store"
	"skep/store/collection"
)

// StacksOf returns the stack of each service of some data. It omits a removed service whose stack no run has recorded.
func StacksOf(s *store.Snapshot, dataID string, services []string) map[string]string {
	stacks := map[string]string{}
	for _, name := range services {
		if stack, known := stackOfUser(s, dataID, name); known {
			stacks[name] = stack
		}
	}
	return stacks
}

// OfStack returns those of some items that a stack uses, without the volumes that it borrows from another stack.
func OfStack(s *store.Snapshot, items []*Item, stack string) []*Item {
	return slices.DeleteFunc(slices.Clone(items), func(i *Item) bool {
		users := slices.Sorted(maps.Values(StacksOf(s, i.Id, i.Services)))
		for _, user := range slices.Backward(users) { // of the stacks shop and shop_test, shop_test_data is the latter's
			if user != "" && strings.HasPrefix(i.Name, user+"_") {
				return user != stack
			}
		}
		return !slices.Contains(users, stack)
	})
}

func stackOfUser(s *store.Snapshot, dataID, service string) (_ string, known bool) {
	if svc, exists := s.Services.Named(service); exists {
		return claims.StackOf(svc), true
	}
	// A volume that a dump has covered has no result of its own.
	for _, result := range append([]*skep.DataBackup{Result(s, dataID)}, collection.DataBackups().All(s)...) {
		if stack, recorded := result.Stacks[service]; recorded {
			return stack, true
		}
	}
	return "", false
}

// HasData reports whether a stack has data that a backup would save, or of which no label says whether to save it.
func HasData(s *store.Snapshot, stack string) bool {
	return slices.ContainsFunc(OfStack(s, slices.Concat(All(s), Unsaved(s)), stack), func(i *Item) bool { return i.Exempt() == "" })
}
