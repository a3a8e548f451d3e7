package history

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/lookup"
	"skep/store"
)

// changedSecrets returns the names of the stack's secrets that have got another content since a revision, sorted.
// A rollback cannot restore those, because a revision holds no secret.
func changedSecrets(s *store.Snapshot, content *skep.StackContent) []string {
	versions, changed := lookup.VersionsIn(s), map[string]bool{}
	for _, service := range content.Services {
		current, _ := s.Services.Named(service.Spec.Annotations.Name)
		for _, recorded := range secretNames(service.Spec.GetTask()) {
			name := content.SecretNames[recorded] // "" for an external secret
			kept := currentVersion(s, current, versions[lookup.Key{Kind: store.KindSecret, Name: name}])
			if kept != "" && !sameSecret(s, recorded, kept) {
				changed[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(changed))
}

// secretNames returns the names of the versions that a container or a process uses.
func secretNames(task *api.TaskSpec) (names []string) {
	_ = lookup.BindFiles(proto.CloneOf(task), func(kind store.Kind, name string) (string, string) { // capture has decoded it
		if kind == store.KindSecret {
			names = append(names, name)
		}
		return name, name
	})
	return names
}

// sameSecret reports whether two versions are known to have the same content.
func sameSecret(s *store.Snapshot, a, b string) bool {
	first, firstExists := lookup.FileNamed(s, lookup.Key{Kind: store.KindSecret, Name: a})
	second, secondExists := lookup.FileNamed(s, lookup.Key{Kind: store.KindSecret, Name: b})
	return firstExists && secondExists && first.SameContent(second)
}
